"""Valkey's Tcl units on the standalone port. They cover commands that are newer than the suite of test_redis_suite.py.

Tests/RedisSuite/skip-valkey.txt explains the differences. Most units run only with --long."""
import re
import shutil
from pathlib import Path

import pytest

import harness
from redis_suite import FOLDER, Skips, fetch, run_unit

# No valkey-server runs beside Martlet, so these counts reveal a test that has vanished.
PASS_COUNTS = {
    "type/incr": 31, "keyspace": 46, "bitfield": 18, "type/hash": 83, "type/string": 100, "type/list": 253, "type/set": 113,
    "type/zset": 280, "type/stream": 73, "type/stream-cgroups": 53, "hashexpire": 181, "expire": 57, "scan": 21, "sort": 50,
    "bitops": 45, "geo": 66, "pubsub": 31}
# These are cheap, and don't depend on timing or on statistical checks.
QUICK = ["type/incr", "keyspace", "bitfield"]
# Redis's names for Valkey's fields of INFO.
FIELD_NAMES = {"keys_with_volatile_items": "subexpiry", "expired_fields": "expired_subkeys"}
SKIPS = Skips((FOLDER / "skip-valkey.txt").read_text())


@pytest.fixture(scope="module")
def suite(tmp_path_factory: pytest.TempPathFactory) -> Path:
    assert not SKIPS.errors and SKIPS.names.keys() <= PASS_COUNTS.keys()
    path = tmp_path_factory.mktemp("valkey")
    shutil.copytree(fetch("valkey"), path, dirs_exist_ok=True)
    # The suite checks that this program exists, but never runs it against an external server.
    (path / "src").mkdir()
    (path / "src/valkey-server").symlink_to("/bin/false")
    unit = path / "tests/unit/hashexpire.tcl"
    unit.write_text(re.sub("|".join(FIELD_NAMES), lambda found: FIELD_NAMES[found[0]], unit.read_text()))
    return path


@pytest.mark.parametrize("unit", PASS_COUNTS if harness.LONG else QUICK)
def test_unit(suite: Path, unit: str) -> None:
    with harness.cluster(1, ("durability=periodic", "cluster.shards=1", "node.loops=1")) as nodes:
        nodes.wait_ready()
        run = run_unit(suite, unit, nodes.nodes[0]["plain_port"], ["--singledb"], SKIPS.names[unit])
    assert not run.problems(), "\n".join(run.problems())
    assert run.passed.total() == PASS_COUNTS[unit]
    for line in SKIPS.names[unit]:
        assert any(re.search(line[1:], name) if line.startswith("/") else line == name for name in run.skipped), line
