"""Real Sentinel clients, with default options, through a crash of the master.

Each program in clients/counters keeps one client. For each input line it increments that key, and prints the result or the error.
"""
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import cluster, end_process, wait_until
from sentinels import agreed_master

PROGRAMS = pathlib.Path(__file__).parent / "clients/counters"
GOPATH = pathlib.Path("/usr/share/gocode")


def commands(scratch: pathlib.Path) -> dict[str, list[str | pathlib.Path]]:
    if not all(map(shutil.which, ["ruby", "php", "go"])) or not (GOPATH / "src/gopkg.in/redis.v5").exists():
        pytest.skip("needs tools/setup --extended")
    subprocess.run(["go", "build", "-o", scratch / "go-redis", PROGRAMS / "go-redis-5.go"], check=True,
                   env={**os.environ, "GO111MODULE": "off", "GOPATH": str(GOPATH), "GOCACHE": str(scratch / "cache")})
    found = {"redis-py": [sys.executable, PROGRAMS / "python.py", "redis"], "ruby-redis": ["ruby", PROGRAMS / "ruby.rb", "redis"],
             "predis": ["php", PROGRAMS / "php.php", "predis"], "go-redis": [scratch / "go-redis"]}
    # Debian does not package Jedis.
    if classpath := os.environ.get("JEDIS_CLASSPATH"):
        found["jedis"] = ["java", "-cp", classpath, PROGRAMS / "JedisCounter.java"]
    return found


def increment(name: str, client: subprocess.Popen) -> tuple[int, list[str]]:
    """Retries until the client succeeds; returns the counter and the errors before it."""
    replies = []

    def attempt() -> bool:
        print(name, file=client.stdin, flush=True)
        replies.append(client.stdout.readline().strip())
        assert replies[-1], f"{name} has exited"
        return replies[-1].isdigit()

    wait_until(attempt, 10, lambda: f"{name} reaches the master: {replies[-1]}")
    return int(replies[-1]), replies[:-1]


def test_clients_follow_the_master(tmp_path):
    programs = commands(tmp_path)
    with cluster(3, ["cluster.shards=3"]) as nodes, contextlib.ExitStack() as stack:
        master = agreed_master(nodes)
        # The first sentinel in this list dies with the master.
        addresses = [f"127.0.0.1:{node['sentinel_port']}" for node in sorted(nodes.nodes, key=lambda node: node != master)]
        clients, before = {}, {}
        for name, command in programs.items():
            # go-redis 5 panics if it reconnects to a dying sentinel and the new connection is reset before it has resubscribed.
            order = addresses[::-1] if name == "go-redis" else addresses
            clients[name] = subprocess.Popen([*command, "sentinel", *order], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            stack.callback(end_process, clients[name])
            before[name], _ = increment(name, clients[name])
        nodes.kill(master["number"])
        with ThreadPoolExecutor(len(clients)) as pool:
            for name, (count, errors) in zip(clients, pool.map(increment, clients, clients.values()), strict=True):
                print(f"{name}: {len(errors)} errors {sorted(set(errors))}")
                assert count > before[name], name
