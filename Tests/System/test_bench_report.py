"""tools/bench picks the right peer for its standalone-port rows, reports losses, and keeps partial results."""
import json
import pathlib
import sys
import types
from xml.etree import ElementTree

import pytest

import harness

sys.path.append(str(harness.ROOT / "tools/lib"))
from benchmarks import cli, page, peers  # noqa: E402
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


def test_rounds_on_both_sides_of_the_peer_are_a_tie() -> None:
    options = Options(quick=False, rounds=3, seconds=1, failovers=0, only=())
    result = standalone_port.compare(standalone_port.CASES[0], side([900, 950, 1100], 3, 2000), {"peer": side([1000] * 3, 4, 1000)}, options)
    assert standalone_port.cells(result)[3] == "**0.95** tie"
    assert page.losses([result])[-1] == "No ratio of this run is below 1."


def test_page_lists_exactly_the_losses_worst_first() -> None:
    def result(row, *ratios):
        ours, peer = ([dict.fromkeys(("throughput", "bytes_per_key", "first_s"), one) for one in side] for side in (ratios, [1] * len(ratios)))
        return {"row": row, "ratio": ratios[0], "martlet_rounds": ours, "peer_rounds": peer, "rounds": {"martlet": ours, "peer": peer}}

    lines = page.losses([result("periodic-hset-16", 0.9, 0.99), result("sync-set-1", 1.1), result("publish-1", 0.6), result("memory", 1.25),
                         result("restart", 0.5), result("sync-set-16", 0.7, 1.01), result("publish-3-nodes", 0.7, 1.01)])
    rows = [line.split() for line in lines if line.startswith("|")][2:]
    assert [(words[1], words[-2]) for words in rows] == [("`PUBLISH`", "0.60"), ("Keys", "0.80"), ("`HSET`", "0.90")]
    assert set(page.ROWS) <= set(cli.ROWS)


@pytest.mark.parametrize(("error", "kept"), [(SystemExit("no reply"), "ac"), (AssertionError(), "ac"), (SystemExit(143), "a")])
def test_failed_or_interrupted_run_resumes(error: BaseException, kept: str, monkeypatch: pytest.MonkeyPatch) -> None:
    errors, saved, document = [error], [], {"machine": {}, "results": []}

    def run(options):
        for row in options.only:
            if row == "b" and errors:
                raise errors.pop()
            yield {"row": row}

    def measure():
        return cli.measure(document, cli.QUICK, lambda: saved.append("".join(result["row"] for result in document["results"])))

    monkeypatch.setattr(cli, "JOBS", [types.SimpleNamespace(ROWS=rows, run=run) for rows in ("ab", "c")])
    if kept == "a":
        with pytest.raises(SystemExit):
            measure()
    else:
        assert not measure()
    assert saved[-1] == kept
    assert measure()
    assert sorted(saved[-1]) == ["a", "b", "c"]


def test_resume_refuses_another_commit(tmp_path: pathlib.Path) -> None:
    path, earlier = tmp_path / "data.json", {"machine": {"commit": "1", "date": "Monday"}, "results": [{"row": "a"}]}
    path.write_text(json.dumps(earlier))
    assert cli.resumed({"machine": {"commit": "1", "date": "Tuesday"}, "results": []}, path) == earlier
    with pytest.raises(SystemExit, match="differs in commit"):
        cli.resumed({"machine": {"commit": "2", "date": "Monday"}, "results": []}, path)
