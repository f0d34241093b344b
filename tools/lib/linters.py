#!/usr/bin/env python3
"""Lints newer files: Python with ruff and, outside Tests/, mypy; shell with shellcheck; C with clang-tidy.

usage: tools/lib/linters.py [--self-test]

The files in older-files.txt predate their linter and are exempt. Add no line there; update a file's line when it moves.
A script without a suffix is recognized by its "#!" line. tools/setup installs the linters.
"""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
PYTHON = ROOT / ".build-venv/bin/python"
OLDER = "tools/lib/older-files.txt"

# Without the length of lines (E501), and functions that use the variable of a loop (B023): tests wait for such functions
# within the loop, which is safe.
RUFF = ["ruff", "check", "--quiet", "--isolated", "--no-cache", "--output-format=concise", "--target-version=py311",
        "--select=E,F,W,B,UP", "--ignore=B023,E501"]
# The older files have no annotations, so they may be called without, and what they return is Any.
MYPY = ["mypy", "--strict", "--allow-untyped-calls", "--no-warn-return-any", "--disable-error-code=import-untyped",
        "--follow-imports=silent", "--explicit-package-bases", "--scripts-are-modules", "--python-version=3.11",
        "--no-error-summary", "--config-file=", f"--cache-dir={ROOT}/.build-venv/mypy-cache"]
SHELLCHECK = ["shellcheck", "--norc", "--format=gcc"]
# Omitted: parameter order is often dictated by a callback, _GNU_SOURCE and __wrap_ are reserved names, and glibc has no memcpy_s.
CLANG_TIDY = ["clang-tidy", "--quiet", "--config={}", "--warnings-as-errors=*",
              "--checks=bugprone-*,performance-*,-bugprone-easily-swappable-parameters,-bugprone-reserved-identifier,"
              "-clang-analyzer-security.insecureAPI.DeprecatedOrUnsafeBufferHandling"]
LANGUAGES = {".py": "python", ".sh": "shell", ".c": "c", ".h": "c"}


def language(path: pathlib.Path) -> str | None:
    if path.suffix in LANGUAGES:
        return LANGUAGES[path.suffix]
    with path.open("rb") as file:
        first = file.readline(100)
    if re.match(rb"#!.*python", first):
        return "python"
    return "shell" if re.match(rb"#!.*\b(ba|da)?sh\b", first) else None


def newer_files(root: pathlib.Path) -> list[str]:
    """The files that git knows or would add, without the older ones."""
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
                            cwd=root, check=True, capture_output=True, text=True).stdout
    older = set((root / OLDER).read_text().splitlines())
    return sorted(name for name in set(listed.split("\0")) - older if (root / name).is_file())


def run(root: pathlib.Path, command: list[str], names: list[str], *trailing: str) -> str:
    """A linter's output for these files if it fails, otherwise nothing."""
    if not names:
        return ""
    # Where the scripts look for modules.
    environment = dict(os.environ, MYPYPATH="tools/lib:Tests/System")
    result = subprocess.run([*command, *names, *trailing], cwd=root, env=environment, text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if result.returncode == 0:
        return ""
    return result.stdout.replace(f"{root}/", "") or f"{' '.join(command)} ended with status {result.returncode}\n"


def findings(root: pathlib.Path) -> str:
    """The findings of all linters; empty if all is well."""
    languages = {name: language(root / name) for name in newer_files(root)}
    python, shell, c = ([name for name in languages if languages[name] == wanted] for wanted in ("python", "shell", "c"))
    includes = [f"-I{path}" for path in sorted(root.glob("Sources/*/include"))]
    return (run(root, [str(PYTHON), "-m", *RUFF], python)
            + run(root, [str(PYTHON), "-m", *MYPY], [name for name in python if not name.startswith("Tests/")])
            + run(root, SHELLCHECK, shell)
            # A header's inline functions are unused when it is checked alone.
            + run(root, CLANG_TIDY, c, "--", "-Wall", "-Wextra", "-Wno-unused-function", *includes))


def self_test() -> str:
    """Checks files with and without faults, in a repository of their own; returns what is wrong."""
    untyped = "def double(number):\n    return 2 * number\n"
    unquoted = "#!/usr/bin/env bash\nls $1\n"
    leak = "#include <stdlib.h>\nint leak(void) { char *block = malloc(1); return block != NULL; }\n"
    faulty = {
        "examples/example.py": untyped,
        "tools/unquoted": unquoted,
        "Sources/C/leak.c": leak,
        "Sources/C/macro.h": "#define DOUBLE(number) 2 * number\n",
        "tools/script": "#!/usr/bin/env python3\n" + untyped,
        "tools/lib/untyped.py": untyped,
        "tools/lib/wrong.py": "def double(number: int) -> str:\n    return 2 * number\n",
        "Tests/System/test_unused.py": "import os\n",
    }
    sound = {
        "tools/lib/typed.py": "import older\n\n\ndef double(number: int) -> int:\n    return older.double(number)\n",
        "tools/lib/older.py": "import os\n" + untyped,
        "tools/shell": "#!/bin/sh\nimport os\n",
        "Tests/System/test_untyped.py": untyped,
        "tools/older": unquoted,
        "Sources/C/older.c": leak,
        "Sources/C/include/one.h": "#pragma once\nstatic inline int one(void) { return 1; }\n",
        "Sources/C/two.c": '#include <stdlib.h>\n#include "one.h"\nint two(void) { return 2 * one(); }\n',
        OLDER: "tools/lib/older.py\ntools/older\nSources/C/older.c\n",
    }
    with tempfile.TemporaryDirectory() as folder:
        root = pathlib.Path(folder).resolve()
        subprocess.run(["git", "init", "--quiet", folder], check=True)
        for name, text in (faulty | sound).items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        found = findings(root)
    named = set(re.findall(r"^([^\s:]+):\d+:", found, re.MULTILINE))
    return "" if named == set(faulty) else f"lint self-test: expected findings in {sorted(faulty)}, got\n{found}"


def main(arguments: list[str]) -> int:
    if arguments not in ([], ["--self-test"]):
        sys.exit(__doc__)
    if not PYTHON.exists() or subprocess.run([PYTHON, "-c", "import mypy, ruff"], capture_output=True).returncode:
        sys.exit("lint: ruff or mypy is missing; tools/setup installs them")
    if not shutil.which("shellcheck") or not shutil.which("clang-tidy"):
        sys.exit("lint: shellcheck or clang-tidy is missing; tools/setup installs them")
    text = self_test() if arguments else findings(ROOT)
    print(text, end="")
    return 1 if text else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
