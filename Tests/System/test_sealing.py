#!/usr/bin/env python3
"""What goes between nodes is sealed, and the cluster's secret is changed without an outage."""
import contextlib
import json
import signal
import subprocess
import time

import redis
from redis.cluster import RedisCluster

import containers
from certificates import Authority
from growing_clients import Checker
from harness import CALM, Suite, admin, cluster, folder, options_of, wait_until

suite = Suite("sealing")


def status(nodes):
    return json.loads(admin(nodes.nodes[0], "/topology")[1])


def logs(nodes):
    return "".join(file.read_text() for file in sorted(nodes.path.glob("node-*/*log")))


@contextlib.contextmanager
def capture(path):
    """Of all that goes over the loopback of this process's own network."""
    process = subprocess.Popen(["tcpdump", "-i", "lo", "-B", "65536", "-U", "--immediate-mode", "-Z", "root", "-w", path],
                               stderr=subprocess.PIPE, text=True)
    try:
        assert "listening on" in process.stderr.readline()
        yield
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)


def captured():
    """a capture of a whole cluster shows neither keys nor values: not of writes, forwarded requests, messages or snapshots"""
    with folder() as path:
        authority = Authority(path / "authority")
        settings = [*CALM, *authority.settings("allowed"), "cluster.shards=2", "journal.segment-size=1mb",
                    "journal.snapshot-after=1mb", "limits.entry-cache=1mb"]
        with capture(path / "packets"), cluster(3, settings) as nodes:
            def client(number):
                return redis.Redis(**{**options_of(nodes, number), "socket_timeout": 60}, ssl=True, ssl_ca_certs=str(authority.file))

            client(1).acl_setuser("hidden-user", enabled=True, passwords=["+hidden-password"])
            with client(2).pubsub() as listener:
                listener.subscribe("hidden-channel")
                listener.get_message(timeout=30)
                client(1).publish("hidden-channel", "hidden-message")
                assert listener.get_message(timeout=30)["data"] == b"hidden-message"
            nodes.kill(3)
            writers = [client(1), client(2)]
            def write(number):
                """Until the others have taken over, it is refused."""
                with contextlib.suppress(redis.ResponseError):
                    return writers[number % 2].set(f"hidden-key-{number % 10}", b"hidden-value" * 10_000)

            # More than the 16 segments that the leader may retain for it.
            for number in range(200):
                wait_until(lambda number=number: write(number), 60, "a write is taken")
            nodes.restart(3)
            nodes.wait_ready()
            assert client(3).get("hidden-key-1").startswith(b"hidden-value")
            assert client(3).info("all")["martlet_snapshots_installed"] > 0
            # What shows that the capture would have it.
            redis.Redis(**options_of(nodes, 1)).set("open-key", "open-value")
            wait_until(lambda: b"open-value" in (path / "packets").read_bytes(), 30, "the capture has a write without TLS")
        packets = (path / "packets").read_bytes()
    print(f"       {len(packets) >> 20} MB captured")
    assert len(packets) > 20 << 20 and b"hidden-" not in packets and packets.count(b"open-value") == 1


@suite.test
def new_secret():
    """the secret is changed as docs/security.md says, under load: no link breaks, and no client sees an error"""
    with cluster(3, [*CALM, "node.loops=2", "security.password=word"]) as nodes:
        file = nodes.path / "secret"
        old, new = file.read_text().strip(), "the secret that is new"
        checkers = [Checker(f"plain{number}", redis.Redis(**options_of(nodes, number), password="word")) for number in (1, 2, 3)]
        checkers.append(Checker("cluster", RedisCluster(host="127.0.0.1", port=nodes.nodes[0]["cluster_port"], password="word")))
        for checker in checkers:
            checker.start()

        def write(*lines, former):
            file.write_text("".join(f"{line}\n" for line in lines))

            def marks():
                shown = {tuple(node.get("secrets", ())) for node in status(nodes)["nodes"]}
                return len(shown) == 1 and shown != {former} and shown.pop()
            return wait_until(marks, 15, "all nodes show other secrets")

        first = write(old, former=())
        breaks = logs(nodes).count("is down")
        # In one step it would cut each node off.
        file.write_text(new)
        wait_until(lambda: str(status(nodes)["warnings"]).count("lacks the secret that is in use") == 3, 15, "all nodes refuse it")
        both = write(old, "# a comment, which is no secret", new, former=first)
        assert len(both) == 2 and both[0] == first[0]
        assert write(new, old, former=both) == both[::-1]
        assert write(new, former=both[::-1]) == both[1:]
        time.sleep(1)
        wait_until(lambda: all(checker.done > 350 for checker in checkers), 30, "load")
        for checker in checkers:
            checker.finish()
            assert not checker.errors, checker.errors[:5]
        assert logs(nodes).count("is down") == breaks and not status(nodes)["warnings"], status(nodes)["warnings"]
        nodes.restart(3)
        nodes.wait_ready()


@suite.test
def old_secret():
    """a node that has only the secret that was removed loses its links, in both directions"""
    with cluster(3, CALM) as nodes:
        file, settings = nodes.path / "secret", next((nodes.path / "node-3").glob("*.toml"))
        old, new = file.read_text().strip(), "the secret that is new"
        settings.write_text(settings.read_text().replace(f"file:{file}", old))
        nodes.restart(3)
        nodes.wait_ready()
        for count, lines in enumerate(([new, old], [new]), 1):
            breaks = logs(nodes).count("is down")
            file.write_text("\n".join(lines))
            wait_until(lambda: logs(nodes).count(" is used, and ") == 2 * count, 15, "two nodes take the file")
        wait_until(lambda: logs(nodes).count("is down") == breaks + 4, 15, "the links to and from the third node end")
        assert "it has none of this node's current secrets" in logs(nodes)
        wait_until(lambda: [node["state"] for node in status(nodes)["nodes"]].count("alive") == 2, 30, "it is left out")


if __name__ == "__main__":
    if reason := containers.obstacle("tcpdump", "ip"):
        suite.skip(captured, reason)
    else:
        containers.isolate()
        suite.test(captured)
    suite.check_all()
    suite.end()
