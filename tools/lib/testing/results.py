"""Test counts, read from a script's output or from a JUnit report."""
import dataclasses
import itertools
import pathlib
import re
from xml.etree import ElementTree


@dataclasses.dataclass
class Result:
    """The number of passed tests, and a description of each failed or skipped one."""

    passed: int = 0
    failures: list[str] = dataclasses.field(default_factory=list)
    skips: list[str] = dataclasses.field(default_factory=list)
    # CPU time that the job spent on rebuilding an outdated input. It has a separate allowance.
    repair_seconds: float = 0

    def __str__(self) -> str:
        return f"{self.passed} passed, {len(self.failures)} failed" + (f", {len(self.skips)} skipped" if self.skips else "")


def excerpt(lines: list[str]) -> str:
    return "".join(f"\n    {line[:300]}" for line in lines)


def cause(lines: list[str], number: int) -> str:
    """The output around a failure, for the summary: a CI log may keep only its end."""
    def is_detail(line: str) -> bool:
        return not line.startswith(("ok ", "FAILED ", "SKIPPED "))

    before = list(itertools.takewhile(is_detail, reversed(lines[:number])))
    after = list(itertools.takewhile(is_detail, lines[number + 1:]))
    last_frame = max((index for index, line in enumerate(after) if line.startswith('  File "')), default=0)
    return excerpt(before[:6][::-1] + after[last_frame:][:12])


def from_script(output: str) -> Result | None:
    """What a script on harness.Suite reported; None unless it ended with its counts."""
    lines = output.strip().splitlines()
    counts = re.fullmatch(r"(\d+) passed, (\d+) failed(?:, (\d+) skipped)?", lines[-1] if lines else "")
    if not counts:
        return None
    failures = [line.removeprefix("FAILED ") + cause(lines, number) for number, line in enumerate(lines)
                if line.startswith("FAILED ")]
    skips = [line.removeprefix("SKIPPED ") for line in lines if line.startswith("SKIPPED ")]
    # Output of a server or a thread may have run into one of those lines.
    failures += ["see the log"] * (int(counts[2]) - len(failures))
    skips += ["see the log"] * (int(counts[3] or 0) - len(skips))
    return Result(int(counts[1]), failures, skips)


def from_teeth(output: str) -> Result | None:
    """What tools/teeth reported; None unless it ended with its counts."""
    counts = re.search(r"^(\d+) of \d+ planted bugs found$", output, re.MULTILINE)
    if not counts:
        return None
    searches = re.search(r"^searching for \d+ new seeds took (\d+) CPU seconds", output, re.MULTILINE)
    failures = [f"no seed finds {bug}" for bug in re.findall(r"^(\S+) +NOT FOUND", output, re.MULTILINE)]
    return Result(int(counts[1]), failures, repair_seconds=int(searches[1]) if searches else 0)


def from_junit(path: pathlib.Path) -> Result | None:
    """What pytest or Swift Testing reported; None if the report is missing or truncated, as after a crash."""
    try:
        root = ElementTree.parse(path).getroot()
    except (FileNotFoundError, ElementTree.ParseError):
        return None
    result = Result()
    for case in root.iter("testcase"):
        name = f"{case.get('classname')} {case.get('name')}"
        if problems := case.findall("failure") + case.findall("error"):
            lines = (problems[0].text or problems[0].get("message", "")).splitlines()
            # pytest marks the lines of an error. In a chain of errors, the first is the cause.
            first = next((index for index, line in enumerate(lines) if line.startswith("E ")), 0)
            # The first frame is the test's own line.
            start = max(first - 4, 0)
            result.failures.append(name + excerpt(lines[:min(2, start)] + lines[start:first + 10]))
        elif (skip := case.find("skipped")) is not None:
            result.skips.append(f"{name}: {skip.text or skip.get('message', 'disabled')}")
        else:
            result.passed += 1
    return result


def verdict(reported: Result | None, status: int, output: str) -> Result:
    """Adds a failure if the job crashed, left no report or ran nothing."""
    result = reported or Result()
    tail = excerpt(output.splitlines()[-20:])
    if status and not result.failures:
        result.failures.append(f"exited with status {status}{tail}")
    elif reported is None:
        result.failures.append(f"reported no result{tail}")
    elif result == Result():
        result.failures.append("ran no test")
    return result
