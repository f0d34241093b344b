"""Shell completions for martlet, with the options of the subcommands that martlet-testkit implements."""
import re
from collections.abc import Iterable

FUNCTION = r"^_martlet_{name}\(\) \{{\n(?:.*\n)*?\}}\n"
# The parts of an ArgumentParser script that describe one subcommand. Both programs name their root command martlet, so
# these parts are interchangeable.
PARTS = {
    "bash": [FUNCTION],
    "zsh": [FUNCTION],
    "fish": [r"^ {{8}}case '{name}'\n(?: {{12}}.*\n)+", r"(?:^complete -c 'martlet' -n '\w+ \"martlet {name}\".*\n)+"],
}


def merge(shell: str, script: str, testkit_script: str, subcommands: Iterable[str]) -> str:
    """`script`, with the parts for `subcommands` taken from `testkit_script`."""
    for name in subcommands:
        for part in PARTS[shell]:
            old, new = (re.findall(part.format(name=name), text, re.MULTILINE) for text in (script, testkit_script))
            if (len(old), len(new)) != (1, 1):
                raise ValueError(f"the {shell} completions of `martlet {name}` have an unknown layout; update tools/lib/completions.py")
            script = script.replace(old[0], new[0])
    return script
