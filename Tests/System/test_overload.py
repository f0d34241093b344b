"""The trials of tools/overload, scaled down."""
import contextlib
import os
import re
import subprocess
import sys

import harness
import pytest
from messages import Client

sys.path.append(str(harness.ROOT / "tools/lib"))
from overload import retries, servers  # noqa: E402
from overload.traffic import Traffic  # noqa: E402

# About 200 jobs: a list of job IDs is a long queue only from 128 on.
SCALE = ("--maxmemory", "3", "--job-size", "12000")
# Other tests may stall the machine for longer than the default election timeout.
CALM = [f"--set={setting}" for setting in harness.CALM]


def run(trial: str, *options: str) -> str:
    """The table, in which every row has passed."""
    done = subprocess.run([harness.ROOT / "tools/overload", "--trials", trial, *options],
                          env=os.environ | {"MARTLET": str(harness.MARTLET)}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("library, options", [
    ("Celery", "--entry follower --workers before"),
    ("Celery", "--entry proxy --workers after"),
    ("Sidekiq", "--entry proxy --workers before"),
    ("RQ", "--entry follower --workers after"),
    # Its worker needs 0.8 MB however few jobs there are, which would leave a smaller reserve no room for logins.
    ("BullMQ", "--entry proxy --workers after --kill-leader --maxmemory 8 --job-size 30000"),
    ("Dramatiq", "--entry follower --workers after --quota"),
    ("Huey", "--entry follower --workers before"),
    ("Martlet", "--entry proxy --workers after --spread"),
])
def test_a_full_queue_drains(library: str, options: str) -> None:
    table = run("backlog", "--only", library, *SCALE, *options.split())
    assert re.search(rf"^\| Full queue: {library}\b.* ([\d,]{{3,}}) of \1 jobs ran \| ok \|$", table, re.MULTILINE), table


# Without a budget, 200 readers exceed the limit. 40 clients of each kind fit however fast their bytes arrive.
@pytest.mark.parametrize("entry, options", [("leader", "--slow-clients 200 --kinds readers"), ("proxy", "--slow-clients 40")])
def test_slow_clients_stay_within_the_recommended_memory(entry: str, options: str) -> None:
    table = run("clients", "--entry", entry, "--stall", "1", "--maxmemory", "64", *options.split(), *CALM)
    assert re.search(rf"^\| \d+ slow .* 320 MiB \| {entry} \| \d+ MiB, .* \| ok \|$", table, re.MULTILINE), table


@pytest.mark.parametrize("entry", ["leader", "proxy"])
def test_other_writes_pass_a_pipeline_of_slow_scripts(entry: str) -> None:
    table = run("pipeline", "--entry", entry, "--pipeline", "300", *CALM)
    assert re.search(rf"^\| A pipeline of 300 slow scripts \| {entry} \| another write waits for \d+ .* \| ok \|$", table, re.MULTILINE), table


# The trial `retries` judges timings, so this test counts requests instead.
@pytest.mark.parametrize("entry", ["leader", "follower", "proxy"])
def test_requests_of_clients_that_have_timed_out_are_dropped(entry: str, tmp_path) -> None:
    with servers.martlet(entry, tmp_path, settings=harness.CALM) as server, Client(server.port) as operator, \
            contextlib.closing(Traffic(server.port, retries.script_call(server.port, "writes"))) as traffic:
        rate = retries.FACTOR * max(traffic.saturate(16, 1), 100)

        def drops_many() -> bool:
            traffic.offer(rate, 1)
            return operator.info("martlet_abandoned_clients") >= 500

        harness.wait_until(drops_many, 30, "clients that time out are abandoned")
        traffic.finish()
        assert set(traffic.errors) == {"timeout"}
        answered = sum(call.answered is not None for call in traffic.calls)
        attempts = sum(call.attempts for call in traffic.calls)
        assert answered <= operator.ask("INCRBY", "counter", 0) < attempts


def test_all_connections_reconnect_at_once() -> None:
    table = run("reconnects", "--connections", "3000", *CALM)
    assert re.search(r"^\| 3,000 connections .* \| 3,000 served .* \| ok \|$", table, re.MULTILINE), table
