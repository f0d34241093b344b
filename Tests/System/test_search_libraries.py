"""LangGraph, Redis OM and LangChain lose nothing while leaders are killed, and their queries equal a scan (libraries/search_app.py).

The cluster and the libraries run in a network namespace that has only loopback.
"""
import collections
import os
import subprocess
import sys

import containers
import harness
import proxies
import pytest
from harness import LONG, ROOT, wait_until
from kubernetes_control_plane import private_network
from pipelines import leader_of

PACKAGES = ROOT / ".build-venv/search"
LIBRARIES = ["langgraph", "hash_model", "json_model", "cache", "chat_history"]
CONVERSATIONS, STEPS, KILLS = (1000, 50, 20) if LONG else (4, 4, 2)
NO_TELEMETRY = {"LANGSMITH_TRACING": "false", "LANGCHAIN_TRACING_V2": "false", "HF_HUB_DISABLE_TELEMETRY": "1", "DO_NOT_TRACK": "1"}


@pytest.fixture(scope="module")
def nodes():
    if reason := containers.obstacle("ip") or not PACKAGES.exists() and "the libraries are missing; run tools/setup --extended":
        pytest.skip(reason)
    with private_network(), harness.cluster(settings=(proxies.SECRET,)) as made:
        made.hold_leaders()
        for number in (1, 2, 3):
            wait_until(harness.client_of(made, number).module_list, 20, "the cluster has indexes")
        yield made


@pytest.fixture(scope="module", params=["follower", "proxy"])
def outcome(request, nodes, tmp_path_factory):
    """How often the application has printed each line, and its errors."""
    harness.client_of(nodes, 1).flushall()
    path, entry = tmp_path_factory.mktemp(request.param), leader_of(nodes) % 3 + 1

    seen = collections.Counter()

    def lines():
        seen.update(printed.read().splitlines())
        return seen

    def wait_for_steps(goals):
        def has_advanced():
            counts = lines()
            return process.poll() is not None or all(counts[name] >= goals[name] or counts[f"{name} failed"] for name in LIBRARIES)
        wait_until(has_advanced, 600 if LONG else 30, lambda: f"all libraries advance: {lines()}\n{(path / 'errors').read_text()}")

    with proxies.running(nodes) as proxy, open(path / "out", "w") as out, open(path / "out") as printed, open(path / "errors", "w") as errors:
        url = f"redis://127.0.0.1:{proxy.port if request.param == 'proxy' else nodes.nodes[entry - 1]['plain_port']}"
        process = subprocess.Popen(
            [sys.executable, ROOT / "Tests/System/libraries/search_app.py", url, str(CONVERSATIONS), str(STEPS)], cwd=path,
            env=os.environ | NO_TELEMETRY | {"PYTHONPATH": str(PACKAGES), "REDIS_OM_URL": url}, stdin=subprocess.PIPE, stdout=out, stderr=errors)
        try:
            for kill in range(KILLS + 1):
                goals = {name: lines()[name] + 10 for name in LIBRARIES}
                goals["langgraph"] = max(goals["langgraph"], CONVERSATIONS * STEPS * kill // KILLS)
                wait_for_steps(goals)
                if kill < KILLS:
                    kill_leader(nodes, sparing=entry if request.param == "follower" else None)
            process.stdin.close()
            process.wait(3600 if LONG else 300)
        finally:
            harness.end_process(process)
    return collections.Counter((path / "out").read_text().splitlines()), (path / "errors").read_text()


def kill_leader(nodes, sparing):
    def find_victim():
        leader = leader_of(nodes)
        if leader != sparing:
            return leader
        # The application's node has been elected. It is paused until it is a follower again.
        nodes.pause(leader)
        try:
            harness.client_of(nodes, leader % 3 + 1).get("elected")
        finally:
            nodes.resume(leader)
        return None

    victim = wait_until(find_victim, 30, "another node leads database 0")
    nodes.kill(victim)
    try:
        harness.client_of(nodes, victim % 3 + 1).set("elected", 1)
    finally:
        nodes.restart(victim)
        nodes.wait_ready()


@pytest.mark.parametrize("library", LIBRARIES)
def test_nothing_is_lost_and_queries_equal_a_scan(outcome, library):
    lines, errors = outcome
    assert lines[f"{library} ok"], errors
