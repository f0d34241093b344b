"""tools/bench picks the right peer for its standalone-port rows, and reports losses."""
import pathlib
import sys
from xml.etree import ElementTree

import pytest

import harness

sys.path.append(str(harness.ROOT / "tools/lib"))
from benchmarks import peers  # noqa: E402
from benchmarks.jobs import standalone_port  # noqa: E402
from benchmarks.options import Options  # noqa: E402


def test_newest_redis_is_not_valkey(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folders = [tmp_path / banner for banner in ("Redis server v=8.8.0", "Valkey server v=9.1.0", "Redis server v=8.10.0")]
    for folder in folders:
        folder.mkdir()
        (folder / "redis-server").write_text(f"#!/bin/sh\necho {folder.name}\n")
        (folder / "redis-server").chmod(0o755)
    monkeypatch.setenv("PATH", ":".join(map(str, folders)))
    assert str(peers.newest("Redis", "redis-server")) == "Redis 8.10.0"
    assert [note.split()[0] for note in standalone_port.missing_peers()] == ["Valkey", "etcd"]


def side(peaks: list[int], cpu: int, p99: int) -> standalone_port.Side:
    return lambda load: {"throughput": load.rate or peaks.pop(0), "busiest_server_cpu_s_per_million": cpu,
                         "p99_us": p99 if load.rate else 0, "generator_cpu": 0.1}


def test_loss_to_the_faster_peer_is_marked() -> None:
    candidates = {"slow": side([100] * 3, 9, 9000), "fast": side([2000] * 3, 4, 1000)}
    options = Options(quick=False, rounds=3, seconds=1, failovers=0, only=())
    result = standalone_port.compare(standalone_port.CASES[0], side([1000, 800, 1400], 3, 2000), candidates, options)
    assert standalone_port.cells(result)[1:] == [
        "fast", "1,000/2,000", "**0.50** **slower**", "0.40–0.70", "3.0/4.0", "500", "2.0/1.0 **worse**"]
    assert "0.50× (slower)" in ElementTree.fromstring(standalone_port.svg([result])).itertext()
    result["fixed_rate"]["martlet_median"]["throughput"] = 400
    assert "500 (Martlet fell behind)" in standalone_port.cells(result)
