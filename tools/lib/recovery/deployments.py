"""Three hosts that serve Sentinel, standalone and cluster clients at once. Call their methods on the clients' host."""
import itertools
import pathlib
import types
from collections.abc import Sequence
from typing import Any

import redis
from harness import MARTLET
from partitions.network import address_of, inside
from partitions.servers import ADMIN_PORT, CLUSTER_PORT, PEER_PORT, PLAIN_PORT, Host, RedisCluster, ask
from redis.backoff import NoBackoff
from redis.crc import key_slot
from redis.retry import Retry

SENTINEL_PORT = 26379
NODES = (1, 2, 3)
# Redis's defaults are 30 s for Sentinel and 15 s for Cluster.
REDIS_TIMEOUT_MILLISECONDS = 1000


def connect(address: str, port: int) -> Any:
    return redis.Redis(address, port, protocol=2, decode_responses=True, socket_timeout=10, retry=Retry(NoBackoff(), 0))


def query(node: int, port: int, *words: str) -> Any:
    with connect(address_of(node), port) as client:
        return client.execute_command(*words)


def master_named_by(node: int) -> str:
    return query(node, SENTINEL_PORT, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[0]


def slot_owner_named_by(node: int, key: str) -> str:
    slot = key_slot(key.encode())
    owners = [owner[0] for first, last, owner, *_ in query(node, CLUSTER_PORT, "CLUSTER", "SLOTS") if first <= slot <= last]
    return owners[0] if owners else ""


def tag_led_by(node: int) -> str | None:
    return next((tag for tag in map("{{{}}}".format, range(100)) if slot_owner_named_by(node, tag) == address_of(node)), None)


def stored_keys(survivor: int, is_cluster: bool, keys: Sequence[str]) -> set[str]:
    """Those of the keys, all of one slot, that exist on the survivor's side."""
    if not keys:
        return set()
    address = slot_owner_named_by(survivor, keys[0]) if is_cluster else master_named_by(survivor)
    with connect(address, CLUSTER_PORT if is_cluster else PLAIN_PORT) as client:
        return set(itertools.compress(keys, client.mget(keys)))


def haproxy_configuration(nodes: Sequence[int]) -> str:
    """`balance first` puts every client on the node that will fail."""
    return rf"""global
    maxconn 400
defaults
    mode tcp
    option redispatch 1
    timeout connect 1s
    timeout client 1h
    timeout server 1h
listen master
    bind 127.0.0.1:{PLAIN_PORT}
    balance first
    option tcp-check
    tcp-check send "INFO replication\r\n"
    tcp-check expect string role:master
    default-server check inter 1s fall 2 on-marked-down shutdown-sessions
""" + "".join(f"    server node-{node} {address_of(node)}:{PLAIN_PORT}\n" for node in nodes)


class Deployment:
    def __init__(self, path: pathlib.Path) -> None:
        # These faults need neither a separate disk nor a false clock.
        self.hosts = {node: Host(node, types.SimpleNamespace(point=path / f"data-{node}"), path, "") for node in NODES}
        for host in self.hosts.values():
            host.disk.point.mkdir()

    def start(self) -> None:
        for host in self.hosts.values():
            host.start()

    def stop(self) -> None:
        for host in self.hosts.values():
            host.kill()

    def is_ready(self) -> bool:
        try:
            views = [query(node, SENTINEL_PORT, "SENTINEL MASTER", "mymaster") for node in NODES]
            return all((view["ip"], view["flags"], view["num-other-sentinels"]) == (views[0]["ip"], "master", 2)
                       for view in views) and self._can_fail_over(views)
        except redis.RedisError:
            return False

    def _can_fail_over(self, views: Sequence[dict[str, Any]]) -> bool:
        raise NotImplementedError


class Martlet(Deployment):
    def __init__(self, path: pathlib.Path) -> None:
        super().__init__(path)
        ports = {"cluster": CLUSTER_PORT, "plain": PLAIN_PORT, "peer": PEER_PORT, "sentinel": SENTINEL_PORT}
        for node, host in self.hosts.items():
            host.commands = [(f"node-{node}", [
                MARTLET.resolve(), "serve", "--insecure", f"--node.name=node-{node}", "--node.data-dir=data",
                *(f"--listen.{name}={address_of(node)}:{port}" for name, port in ports.items()),
                f"--listen.admin=127.0.0.1:{ADMIN_PORT}", "--cluster.secret=0123456789abcdef", "--cluster.bootstrap=auto",
                "--cluster.seeds=" + ",".join(f"{address_of(seed)}:{PEER_PORT}" for seed in NODES)])]

    def _can_fail_over(self, views: Sequence[dict[str, Any]]) -> bool:
        return all(view["config-epoch"] for view in views) and all(
            inside(node, ask, "/readyz")[0] == 200 and tag_led_by(node) for node in NODES)


class ImpatientRedisCluster(RedisCluster):
    NODE_TIMEOUT = REDIS_TIMEOUT_MILLISECONDS


class Redis(Deployment):
    """Each host has a server with its Sentinel, and a primary and a replica of Redis Cluster."""

    def __init__(self, path: pathlib.Path) -> None:
        super().__init__(path)
        self._cluster = ImpatientRedisCluster(list(self.hosts.values()), "sync")
        for node, host in self.hosts.items():
            common = f"bind {address_of(node)}\nprotected-mode no\n"
            (host.disk.point / "redis.conf").write_text(
                f"{common}port {PLAIN_PORT}\nappendonly yes\nappendfsync always\nrepl-diskless-sync-delay 0\n"
                + (f"replicaof {address_of(1)} {PLAIN_PORT}\n" if node > 1 else ""))
            (host.disk.point / "sentinel.conf").write_text(
                f"{common}port {SENTINEL_PORT}\nsentinel monitor mymaster {address_of(1)} {PLAIN_PORT} 2\n"
                f"sentinel down-after-milliseconds mymaster {REDIS_TIMEOUT_MILLISECONDS}\nsentinel failover-timeout mymaster 5000\n")
            host.commands += [(f"redis-{node}", ["redis-server", "redis.conf"]),
                              (f"sentinel-{node}", ["redis-server", "sentinel.conf", "--sentinel"])]

    def start(self) -> None:
        super().start()
        self._cluster.found()

    def _can_fail_over(self, views: Sequence[dict[str, Any]]) -> bool:
        # CLUSTER SLOTS omits a replica until it has replicated something.
        return all(view["num-slaves"] == 2 for view in views) and self._cluster.is_well() and all(
            len(entry) == 4 for node in NODES for entry in query(node, CLUSTER_PORT, "CLUSTER", "SLOTS"))


DEPLOYMENTS: dict[str, type[Deployment]] = {"martlet": Martlet, "redis": Redis}
