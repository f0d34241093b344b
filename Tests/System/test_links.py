"""tools/links reports each kind of broken reference, and accepts valid ones."""
import subprocess

import pytest

from harness import ROOT

INDEX = "docs/decisions/README.md"
VALID = {
    ".gitignore": "ignored.md\n",
    "ignored.md": "[a](gone.md)\n",
    "README.md": "# Top\n[a](#top) [b](docs/guide.md#pubsub-and-max_size) [c](docs) ![d](docs/a.png)\n"
                 "[e](https://example.org/docs/gone.md) `[code](gone.md)` [f](two%20words.md) [g](<two words.md>)\n",
    "two words.md": "",
    "docs/a.png": "\0docs/gone.md",
    "docs/guide.md": "# Pub/sub and `max_size`\n## Twice\n## Twice\n## [Linked](../README.md)\n<a id=\"own\"></a>\n"
                     "```sh\n# comment\n\n[a](gone.md)\n```\n[a](#twice-1) [b](#linked) [c](#own) [d](/README.md \"Title\")\n",
    INDEX: "| 2, 14 | [Guide](../guide.md#twice) |\n| 8 | no link |\n",
    "Sources/A.swift": "// See docs/guide.md. Also docs/decisions/0002, 0014, decision 14 and docs/a-*.png.\n",
}


def check(root, files):
    subprocess.run(["git", "init", "--quiet", root], check=True)
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    result = subprocess.run([ROOT / "tools/links", root], stdout=subprocess.PIPE, text=True)
    return result.returncode, result.stdout


def test_valid_references_pass(tmp_path):
    assert check(tmp_path, VALID) == (0, "")


@pytest.mark.parametrize("name, planted, problem", [
    ("README.md", "[a](docs/gone.md)", "no such file: docs/gone.md"),
    ("README.md", "[`a`](gone.md) `b`", "no such file: gone.md"),
    ("README.md", "![a](gone.png)", "no such file: gone.png"),
    ("README.md", '<img alt="a" src="gone.png">', "no such file: gone.png"),
    ("README.md", "[label]: gone.md", "no such file: gone.md"),
    ("README.md", "[a](ignored.md)", "no such file: ignored.md"),
    ("README.md", "[a](../README.md)", "no such file: ../README.md"),
    ("README.md", "`docs/gone`", "no such file: docs/gone"),
    ("README.md", "[a](docs/decisions/0002)", "no such file: docs/decisions/0002"),
    ("docs/guide.md", "[a](README.md)", "no such file: docs/README.md"),
    ("docs/guide.md", "[a](../README.md#gone)", "no such anchor: README.md#gone"),
    ("docs/guide.md", "[a](decisions#gone)", "no such anchor: docs/decisions#gone"),
    ("docs/guide.md", "[a](#twice-2)", "no such anchor: docs/guide.md#twice-2"),
    ("docs/guide.md", "[a](#comment)", "no such anchor: docs/guide.md#comment"),
    (INDEX, "| 3 | [Gone](../guide.md#gone) |", "no such anchor: docs/guide.md#gone"),
    ("Sources/A.swift", r'"See\ndocs/gone.md\n"', "no such file: docs/gone.md"),
    ("Sources/A.swift", "// docs/decisions/0002-old.md", "no such file: docs/decisions/0002-old.md"),
    ("deploy/a.yml", "# See docs/gone.md.", "no such file: docs/gone.md"),
    ("tools/a", "# ../docs/guide.md#gone", "no such anchor: docs/guide.md#gone"),
    ("Sources/A.swift", "// docs/decisions/0002, 0007", f"decision 7 is not in {INDEX}"),
    ("Sources/A.swift", "/// See decision\n    /// 7.", f"decision 7 is not in {INDEX}"),
    ("README.md", "Decisions 2 and 8", f"decision 8 is not in {INDEX}"),
])
def test_broken_reference_is_reported(tmp_path, name, planted, problem):
    before = VALID.get(name, "")
    line = before.count("\n") + 1
    assert check(tmp_path, VALID | {name: before + planted + "\n"}) == (1, f"{name}:{line}: {problem}\n")
