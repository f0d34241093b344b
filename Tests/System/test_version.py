"""The version and commit that the program reports, and how the build finds the commit."""
import re
import shutil
import subprocess
from pathlib import Path

import pytest

import harness


def output(*words: str | Path) -> str:
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()


def commit(tree: Path) -> str:
    output("git", "-C", tree, "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false",
           "commit", "--allow-empty", "--message=test")
    return output("git", "-C", tree, "rev-parse", "HEAD")[:8]


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    root = tmp_path / "source tree"
    (root / "tools").mkdir(parents=True)
    for name in ("tools/commit-id", ".gitattributes"):
        shutil.copy(harness.ROOT / name, root / name)
    # Undo the substitution, in case these tests run from an archive.
    script = root / "tools/commit-id"
    script.write_text(re.sub(r"'[0-9a-f]{40}'", "'$Format:%H$'", script.read_text()))
    output("git", "init", root)
    output("git", "-C", root, "add", ".")
    return root


def test_the_command_line_info_and_the_image_tag_agree() -> None:
    found = re.fullmatch(r"(\d+\.\d+\.\d+) \(commit ([0-9a-f]{8}|unknown)\)", output(harness.MARTLET, "--version"))
    assert found
    assert found[2] != "unknown" or not (harness.ROOT / ".git").exists()
    with harness.cluster(1) as nodes, nodes.connect() as client:
        assert f"martlet_version:{found[1]}\r\nmartlet_commit:{found[2]}\r\n" in client.run("INFO", "server").decode()
    assert f"newTag: {found[1]}\n" in (harness.ROOT / "deploy/kubernetes/kustomization.yaml").read_text()
    assert f"version: {found[1]}\nappVersion: {found[1]}\n" in (harness.ROOT / "deploy/helm/martlet/Chart.yaml").read_text()


def test_the_header_is_rewritten_only_for_a_new_commit(tree: Path) -> None:
    header = tree / ".build/commit_id.h"
    for _ in range(2):
        expected = commit(tree)
        output(tree / "tools/commit-id", header)
        written = header.stat().st_mtime_ns
        output(tree / "tools/commit-id", header)
        assert f'"{expected}"' in header.read_text() and header.stat().st_mtime_ns == written


@pytest.mark.parametrize("command", ["status", "pack-refs --all", "checkout --detach"])
def test_the_refs_of_a_container_build_suffice(tree: Path, command: str) -> None:
    expected = commit(tree)
    output("git", "-C", tree, *command.split())
    shutil.rmtree(tree / ".git/objects")
    assert output(tree / "tools/commit-id") == expected


def test_without_a_repository_only_an_archive_knows_its_commit(tree: Path, tmp_path: Path) -> None:
    expected = commit(tree)
    output("git", "-C", tree, "archive", "--output", tmp_path / "source.tar", "HEAD")
    output("tar", "-C", tmp_path, "-xf", tmp_path / "source.tar")
    assert output(tmp_path / "tools/commit-id") == expected
    shutil.rmtree(tree / ".git")
    assert output(tree / "tools/commit-id") == "unknown"
