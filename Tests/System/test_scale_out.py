#!/usr/bin/env python3
"""Job queues, caches, sessions, a rate limiter and locks share database 0 through one proxy. Under their checked load the cluster grows
from 3 to 9 nodes, spreads the prefixes that it advises, and goes back. Pauses, durations and memory are printed, not judged."""
import argparse
import concurrent.futures
import contextlib
import json
import math
import pathlib
import random
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import harness
import proxies
from failover.experiment import Application

suite = harness.Suite("scale_out")

SETTINGS = (proxies.SECRET, "node.loops=1", "cluster.join-delay=500ms", "cluster.leave-delay=500ms", "cluster.balance-period=5s")
SMALL_MEGABYTES = 4
CONTROL_SECONDS = 20
SMALL_SETTINGS = ("cluster.shards=6", "cluster.shards-per-node=1", "journal.segment-size=4mb")
# A key of each cache, and those of the job queues.
SPREAD_KEYS = (":1:page:1", ":1:django.contrib.sessions.cache0", "app:1x1")
HOME_KEYS = ("celery", "unacked", "queue:default", "rq:queue:default", "rq:job:1", "bull:jobs:wait")


def martlet(*words: str) -> str:
    done = subprocess.run([harness.MARTLET, *words], capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class Load:
    """The applications. They know only the proxy's URL."""

    def __init__(self, stack: contextlib.ExitStack, path: pathlib.Path, port: int, byte_count: int) -> None:
        environment = {"FAILOVER_URL": f"redis://127.0.0.1:{port}/0", "FAILOVER_SENTINELS": "", "FAILOVER_DATABASE": "0",
                       "FAILOVER_INTERVAL": "0.25"}
        tenths = {"cache": 6, "sessions": 3, "limiter": 0, "lock": 0}
        commands = {name: [sys.executable, "web_state.py", name, str(byte_count * share // 10)] for name, share in tenths.items()}
        commands["Symfony"] = ["php", "tagged_cache.php", str(byte_count // 10)]
        self.queues = [Application(name, path / name, environment) for name in ("Celery", "Sidekiq", "BullMQ")]
        # It forks for each job, and would fall behind on a busy machine.
        self.queues.append(Application("RQ", path / "RQ", environment | {"FAILOVER_INTERVAL": "1"}))
        self.checkers = [Application(name, path / name, environment, {"producer": command}) for name, command in commands.items()]
        for application in self.queues + self.checkers:
            for role in application.commands:
                application.start(role)
                stack.callback(application.kill, role)

    def check(self) -> None:
        for application in self.queues + self.checkers:
            for role, process in application.processes.items():
                assert not process.poll(), f"{application.name}: {(application.path / f'{role}.log').read_text()[-3000:]}"

    def is_ready(self) -> bool:
        return all(queue.jobs("ran") for queue in self.queues) and all((checker.path / "ready").exists() for checker in self.checkers)

    def progress(self) -> list[int]:
        return [len(queue.jobs("ran")) for queue in self.queues] + [len(self.calls(checker)) // 15 for checker in self.checkers]

    def stop(self) -> None:
        for application in self.queues + self.checkers:
            (application.path / "stop").touch()

    def has_ended(self) -> bool:
        return all(queue.is_drained() for queue in self.queues) and all(checker.processes["producer"].poll() == 0 for checker in self.checkers)

    @staticmethod
    def calls(checker: Application) -> list[tuple[float, float]]:
        """The start and the duration of each."""
        path = checker.path / "calls"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [(float(start), float(seconds)) for start, seconds in map(str.split, lines)]


class Scenario:
    def __init__(self, nodes: harness.LocalCluster, load: Load, options: argparse.Namespace) -> None:
        self.nodes, self.load, self.kills = nodes, load, not options.no_kills
        self.random = random.Random(options.seed)
        self.patience = 40 + options.megabytes // 4
        self.admin = f"--connect=127.0.0.1:{nodes.nodes[0]['admin_port']}"
        # From each kill until its node was ready again.
        self.outages: list[tuple[float, float]] = []

    def topology(self) -> dict[str, Any]:
        def ask() -> Any:
            status, body = harness.admin(self.nodes.nodes[0], "/topology")
            return status == 200 and json.loads(body)
        return harness.wait_until(ask, 20, "node 1 answers")

    def kill(self, victim: int) -> None:
        start = time.monotonic()
        self.nodes.kill(victim)
        time.sleep(self.random.uniform(0, 1))
        self.nodes.restart(victim)
        self.wait(lambda: harness.admin(self.nodes.nodes[victim - 1], "/readyz")[0] == 200, f"node {victim} is ready")
        self.outages.append((start, time.monotonic()))

    def wait(self, condition: Callable[[], object], what: str, victims: int = 0) -> None:
        """Meanwhile it kills one of the first `victims` nodes at a time, starting at once."""
        next_kill = 0.0 if victims and self.kills else math.inf

        def poll() -> object:
            nonlocal next_kill
            if time.monotonic() >= next_kill:
                self.kill(self.random.randint(1, victims))
                next_kill = time.monotonic() + self.random.uniform(8, 16)
            time.sleep(0.1)
            self.load.check()
            return condition()

        harness.wait_until(poll, self.patience, lambda: f"{what}\n{self.topology()}")

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        start, earlier_kills = time.monotonic(), len(self.outages)
        yield
        duration, before = time.monotonic() - start, self.load.progress()
        self.wait(lambda: all(now > then for now, then in zip(self.load.progress(), before, strict=True)), "all applications continue")
        pause, caller = max((seconds, checker.name) for checker in self.load.checkers for at, seconds in self.load.calls(checker)
                            if at + seconds > start and not any(at < end and at + seconds > begin for begin, end in self.outages))
        fullest = max(node.get("memory", {}).get("used", 0) for node in self.topology()["nodes"])
        print(f"       {name}: {duration:.1f} s, kills: {len(self.outages) - earlier_kills}, longest call without a kill: "
              f"{pause * 1000:.0f} ms ({caller}), fullest node: {fullest / 2**20:.1f} MB", flush=True)

    def is_settled(self, node_count: int) -> bool:
        report = self.topology()
        hosts = {replica["node"] for shard in report["shards"] for replica in shard["replicas"]}
        return len(hosts) == len(report["nodes"]) == node_count <= len(report["shards"]) and not {"moving", "leaving"} & set(report)

    def advice(self) -> dict[str, Any]:
        def ask() -> Any:
            self.load.check()
            report = json.loads(martlet("cluster", "prefixes", self.admin, "--json", "--seconds", "2"))
            # Two caches mostly use transactions and scripts, so the advice warns of their cost. They are spread all the same.
            costly = [row["prefix"].removesuffix("*") for row in report["prefixes"] if "would cost" in row["reason"]]
            report["command"] = report.get("command", "martlet spread") + "".join(f" --add {shlex.quote(prefix)}" for prefix in costly)
            report["add"] = sorted(report["add"] + costly)
            # A stalled machine can leave a cache without a sampled request.
            return all(key.startswith(tuple(report["add"])) for key in SPREAD_KEYS) and report
        report = harness.wait_until(ask, 10, lambda: "the caches are advised:\n" + martlet("cluster", "prefixes", self.admin))
        assert not any(key.startswith(tuple(report["add"])) for key in HOME_KEYS), report
        return report

    def move(self, words: list[str], goal: dict[str, list[str]] | None) -> None:
        martlet(*words, f"--connect=127.0.0.1:{self.nodes.nodes[0]['cluster_port']}", "--detach")
        self.wait(lambda: self.rules() == goal, "the keys have moved", victims=9)

    def rules(self) -> dict[str, Any] | None:
        """The rules, and the progress of their move."""
        spread = self.topology().get("spread")
        return spread and {name: value for name, value in spread.items() if name != "costs"}

    def shards_with_keys(self) -> list[bool]:
        return [shard["keys"] > 0 for shard in self.topology()["shards"]]

    def run(self) -> None:
        self.wait(self.load.is_ready, "the data is stored, and each queue has run a job")
        with self.step("advice on 3 nodes"):
            advice = self.advice()
            print(f"       {advice['command']}")
        with self.step("growth to 9 nodes"):
            for _ in range(6):
                self.nodes.local("add")
            self.wait(lambda: self.is_settled(9), "9 nodes have replicas", victims=9)
        if not self.kills:
            # The pauses that nine nodes and their load cause on this machine, while nothing moves.
            with self.step("control on 9 nodes"):
                end = time.monotonic() + CONTROL_SECONDS
                self.wait(lambda: time.monotonic() >= end, "the control run ends")
        with self.step("spreading"):
            self.move(shlex.split(advice["command"])[1:], {"prefixes": advice["add"]})
        with self.step("spread on 9 nodes"):
            self.wait(lambda: self.is_settled(9) and all(self.shards_with_keys()), "every shard has keys")
        with self.step("moving back"):
            self.move(["spread", *(f"--remove={prefix}" for prefix in advice["add"])], None)
        with self.step("shrinking to 3 nodes"):
            with concurrent.futures.ThreadPoolExecutor(6) as pool:
                list(pool.map(lambda number: martlet("cluster", "remove", f"node-{number}", self.admin, "--detach"), range(4, 10)))
            self.wait(lambda: self.is_settled(3) and sum(self.shards_with_keys()) == 1, "3 nodes are left, and one shard has keys", victims=3)
        self.load.stop()
        self.wait(self.load.has_ended, "the queues drain, and all data is checked")
        for queue in self.load.queues:
            assert queue.outcome().is_clean, (queue.name, queue.outcome())


@suite.test
def there_and_back(options: argparse.Namespace) -> None:
    """3 → 9 → 3 nodes with spread caches: no error, loss or stale read"""
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(harness.cluster(3, SETTINGS + (SMALL_SETTINGS if options.megabytes <= SMALL_MEGABYTES else ())))
        proxy = stack.enter_context(proxies.running(nodes))
        Scenario(nodes, Load(stack, stack.enter_context(harness.folder()), proxy.port, options.megabytes << 20), options).run()


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--long", action="store_true", help="use 64 MB by default")
parser.add_argument("--megabytes", type=int, default=64 if harness.LONG else SMALL_MEGABYTES, help="of caches and sessions; the full size is 1024")
parser.add_argument("--no-kills", action="store_true", help="kill no node, and add a control step without a move")
parser.add_argument("--seed", type=int, default=1, help="chooses the victims")
suite.check_all(parser.parse_args())
suite.end()
