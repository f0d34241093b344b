"""The scale and distance rows of tools/bench compute placement figures, publish separately and fail clearly. No test starts a server."""
import json
import os
import pathlib
import sys
from xml.etree import ElementTree

import pytest

import harness

sys.path.append(str(harness.ROOT / "tools/lib"))
from benchmarks import cli, network_report, page, scale_report  # noqa: E402
from benchmarks.testbed import capacity, isolation, placement  # noqa: E402
from benchmarks.testbed.martlet_nodes import Shard  # noqa: E402

MACHINE = {"commit": "abc", "date": "Monday", "cores": 2}


def shard(slot_count, *replicas):
    return Shard([range(slot_count)], [], frozenset(replicas), replicas[0], 1)


def control(size, *capacities):
    return {"row": f"scale-control-{size}", "machine": MACHINE, "set": [{"capacity": one, "packets": 2} for one in capacities]}


def test_placement_figures():
    nodes, triples = range(1, 7), [shard(100, 1, 2, 3), shard(200, 4, 5, 6)]
    assert placement.led_slot_ratio(triples, nodes) == 4
    assert placement.fatal_pair_share(triples, nodes) == 6 / 12
    assert placement.fatal_pair_share([*triples, shard(1, 1, 5, 6)], nodes) == 8 / 12


def test_requests_go_where_their_clients_would_send_them():
    owners = {slot: slot % 3 + 1 for slot in range(16384)}
    assert capacity.slot_of("foo") == 12182
    assert list(capacity.requests_by_node(capacity.CLUSTER_XADD, owners, 3)) == [owners[capacity.slot_of(capacity.STREAM)]]
    assert sorted(capacity.requests_by_node(capacity.STANDALONE_XADD, owners, 3)) == [1, 2, 3]
    for node, requests in capacity.requests_by_node(capacity.SET, owners, 3).items():
        assert owners[capacity.slot_of(requests[0].split()[4].decode())] == node


def test_partial_results_show_only_what_was_measured():
    loss = {"row": "distance-loss-70-writer", "machine": MACHINE, "elections": 0, "errors": 3}
    document = {"results": [control(24, 100_000, 300_000, 250_000), loss]}
    rows = [line for line in network_report.markdown(document) if line.startswith(("| `", "| Elections", "| Far"))]
    assert rows == ["| `SET`, separate clusters of three | – | – | 250 (2.0) |",
                    "| Elections, all links 70 ms: writing, idle | 0 (3 failed writes), – | – |"]
    assert "24 nodes" in ElementTree.fromstring(scale_report.svg(network_report.by_row(document))).itertext()
    assert scale_report.svg({}) is None


def test_publishing_keeps_the_rows_of_the_other_kind_of_run(tmp_path: pathlib.Path):
    def published():
        return json.loads((tmp_path / cli.DATA).read_text())

    earlier = json.loads((cli.DOCS / cli.DATA).read_text())
    cli.publish({"machine": MACHINE, "results": [control(9, 7000)]}, tmp_path, is_partial=True)
    kept = network_report.by_row(earlier) | {"scale-control-9": control(9, 7000)}
    assert network_report.by_row(published()) == kept
    assert published()["machine"] == earlier["machine"]
    assert set(page.ROWS) <= {result["row"] for result in published()["results"]}
    cli.publish(earlier | {"results": []}, tmp_path, is_partial=False)
    assert {result["row"]: result for result in published()["results"]} == kept


def test_rows_need_root_and_are_skipped_when_quick(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert list(cli.scale.run(cli.QUICK)) == []
    with pytest.raises(SystemExit, match="root is needed"):
        list(cli.distance.run(cli.FULL))


def test_failed_row_does_not_stop_the_next(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(isolation.containers, "obstacle", lambda *_: None)
    monkeypatch.setattr(isolation.machine, "describe", dict)
    results = isolation.run_rows("group", {"a": lambda _: sys.exit(1), "b": lambda _: {"pid": os.getpid()}}, cli.FULL)
    assert next(results)["pid"] != os.getpid()
    with pytest.raises(SystemExit, match="not measured: a;"):
        next(results)
