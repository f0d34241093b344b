"""Tests/RedisSuite/fetch falls back on other sources, and accepts only a pinned file. apt and curl are stand-ins."""
import hashlib
import os
import re
import subprocess

import pytest

from harness import ROOT

CURL = """#!/bin/sh
while [ "$1" != --output ]; do shift; done
case $3 in
    https://snapshot.debian.org/*) cp "$SOURCES/snapshot" "$2" ;;
    *) cp "$SOURCES/upstream" "$2" ;;
esac
"""
APT_GET = """#!/bin/sh
case $* in
    *indextargets*) echo 'Debian|http://mirror.invalid/debian/|bookworm|main' ;;
    *--download-only*) cp "$SOURCES/debian" "${NAME}_$VERSION.orig.tar.gz" ;;
esac
"""
APT_CACHE = """#!/bin/sh
if [ -e "$SOURCES/debian" ]; then echo "Version: 5:$VERSION-1"; else echo "Version: 99.0-1"; fi
"""
SCRIPT = (ROOT / "Tests/RedisSuite/fetch").read_text()


@pytest.fixture(params=["redis", "valkey"])
def fetch(request, tmp_path):
    """Runs a copy of the script, pinned to the archive "good". Each keyword names a source and the archive that it has."""
    name = request.param
    version = re.search(rf"^    {name}\)\n.*?version=(\S+)", SCRIPT, re.MULTILINE | re.DOTALL)[1]
    for archive in ("good", "bad"):
        (tmp_path / archive / "tests").mkdir(parents=True)
        for file in ("runtest", "COPYING", "tests/unit.tcl"):
            (tmp_path / archive / file).write_text(archive)
        subprocess.run(["tar", "-czf", f"{archive}.tar.gz", archive], cwd=tmp_path, check=True)
    pinned = re.sub("[0-9a-f]{64}", hashlib.sha256((tmp_path / "good.tar.gz").read_bytes()).hexdigest(), SCRIPT)
    for file, text in {"tree/Tests/RedisSuite/fetch": pinned, "bin/curl": CURL, "bin/apt-get": APT_GET, "bin/apt-cache": APT_CACHE}.items():
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file).write_text(text)
        (tmp_path / file).chmod(0o755)

    def run(**sources):
        for source, archive in sources.items():
            path = tmp_path / (f"shared/references/{name}-{version}.tar.gz" if source == "local" else source)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes((tmp_path / f"{archive}.tar.gz").read_bytes())
        environment = {"PATH": f"{tmp_path}/bin:{os.defpath}", "SOURCES": str(tmp_path), "NAME": name, "VERSION": version}
        return subprocess.run([tmp_path / "tree/Tests/RedisSuite/fetch", name], env=environment, capture_output=True, text=True)
    return run


@pytest.mark.parametrize("sources", [
    {"local": "good"}, {"debian": "good"}, {"snapshot": "good"}, {"upstream": "good"},
    {"local": "bad", "debian": "bad", "snapshot": "bad", "upstream": "good"}], ids="+".join)
def test_any_source_with_the_pinned_file_suffices(fetch, sources):
    done = fetch(**sources)
    assert done.returncode == 0, done.stderr
    with open(f"{done.stdout.strip()}/tests/unit.tcl") as unit:
        assert unit.read() == "good"


def test_no_other_file_is_accepted(fetch, tmp_path):
    done = fetch(local="bad", debian="bad", snapshot="bad", upstream="bad")
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.count("its SHA-256 is") == 4 and "save it as" in done.stderr, done.stderr
    assert not list((tmp_path / "tree/.build-redis-suite").iterdir())
