"""The server configurations and workloads of the throughput job."""
from collections.abc import Sequence
from typing import NamedTuple

from .peers import ALWAYS, EVERYSEC

COLLECTIONS = ("lpush", "rpop", "lrange", "sadd", "sismember", "zadd", "zrange", "zrangebyscore")
OWN_SCRIPTS = ("sliding-script", "loop-script")


class Case(NamedTuple):
    name: str
    command: str
    pipeline: int
    # The peer's workload, if it differs.
    substitute: str | None = None


class Setup(NamedTuple):
    """A Martlet cluster and its peer, started once for all of `cases`. `ours` and `peer` are their labels in the report."""
    nodes: int
    settings: Sequence[str]
    ours: str
    peer_options: Sequence[str]
    peer: str
    cases: Sequence[Case]
    tls: bool = False
    # None if the peer is Redis.
    valkey_replicas: int | None = None


SETUPS = [
    Setup(nodes=1, settings=("durability=periodic",), ours="1 node, periodic", peer_options=EVERYSEC,
          peer="redis-server, appendfsync everysec",
          cases=[Case("periodic-set-16", "set", 16), Case("periodic-get-16", "get", 16),
                 Case("periodic-incr-16", "incr", 16), Case("periodic-hset-16", "hset", 16),
                 Case("periodic-hgetall-16", "hgetall", 16),
                 Case("periodic-xadd-16", "xadd", 16), Case("periodic-xrange-16", "xrange", 16),
                 Case("periodic-xreadgroup-16", "xreadgroup", 16),
                 Case("periodic-multi-16", "multi", 16),
                 Case("periodic-lock-16", "lock", 16, "lock-script"),
                 Case("periodic-rate-16", "rate", 16, "window-script"),
                 Case("periodic-exact-rate-16", "rate", 16, "sliding-script"),
                 Case("periodic-set-1", "set", 1), Case("periodic-get-1", "get", 1)]),
    # LPUSH is the last: it leaves much data behind.
    Setup(nodes=1, settings=("durability=periodic",), ours="1 node, periodic", peer_options=EVERYSEC,
          peer="redis-server, appendfsync everysec",
          cases=[Case(f"periodic-{command}-16", command, 16) for command in reversed(COLLECTIONS)]),
    Setup(nodes=1, settings=("durability=periodic",), ours="1 node, periodic", peer_options=EVERYSEC,
          peer="redis-server, appendfsync everysec",
          cases=[Case(f"periodic-{command}-16", command, 16) for command in OWN_SCRIPTS]),
    Setup(nodes=1, settings=("durability=periodic",), ours="1 node, periodic, TLS", peer_options=EVERYSEC, tls=True,
          peer="redis-server, appendfsync everysec, TLS",
          cases=[Case(f"tls-{command}-{pipeline}", command, pipeline) for pipeline in (16, 1) for command in ("set", "get")]),
    Setup(nodes=3, settings=("durability=sync",), ours="3 nodes, sync", peer_options=ALWAYS,
          peer="redis-server, appendfsync always",
          cases=[Case("sync-set-16", "set", 16), Case("sync-set-1", "set", 1),
                 Case("sync-xadd-16", "xadd", 16)]),
    Setup(nodes=3, settings=("durability=sync",), ours="3 nodes, sync", peer_options=ALWAYS, valkey_replicas=2,
          peer="Valkey {version} with two replicas, appendfsync always",
          cases=[Case("valkey-set-16", "set", 16, "set-waitaof"), Case("valkey-set-1", "set", 1, "set-waitaof")]),
    Setup(nodes=1, settings=("durability=periodic", "node.loops=2", "listen.loop-step=10"),
          ours="1 node with 2 threads, a port each, periodic",
          peer_options=(*EVERYSEC, "--io-threads", "2"), valkey_replicas=0, peer="Valkey {version}, 2 I/O threads, appendfsync everysec",
          cases=[Case("loop-ports-set-16", "set", 16), Case("loop-ports-get-16", "get", 16)]),
    Setup(nodes=1, settings=("durability=periodic", "node.loops=2"), ours="1 node with 2 threads, one port, periodic",
          peer_options=(*EVERYSEC, "--io-threads", "2"), valkey_replicas=0, peer="Valkey {version}, 2 I/O threads, appendfsync everysec",
          cases=[Case("loops-set-16", "set", 16), Case("loops-get-16", "get", 16)]),
    Setup(nodes=3, settings=("durability=sync",), ours="3 nodes, sync", peer_options=(),
          peer="redis-server, no persistence", cases=[Case("sync-get-16", "get", 16)]),
]
