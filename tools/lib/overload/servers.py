"""The deployments that a backlog fills: three Martlet nodes, or one redis-server."""
import contextlib
import dataclasses
import subprocess
from collections.abc import Callable, Iterator

import harness
import proxies
from messages import Client, connect
from pipelines import leader_of

MIB = 1 << 20


@dataclasses.dataclass(frozen=True)
class Scenario:
    library: str
    # "follower" or "proxy".
    entry: str
    # "before" or "after" the memory is full.
    workers: str
    limit: int
    job_bytes: int
    # Whether the limit is database 0's quota instead of maxmemory.
    has_quota: bool = False
    spread_prefixes: tuple[str, ...] = ()
    kills_leader: bool = False

    @property
    def reserve(self) -> int:
        return max(self.limit // 16, min(8 * MIB, self.limit // 2))


@dataclasses.dataclass(frozen=True)
class Server:
    port: int
    is_martlet: bool
    kill_leader: Callable[[], None] = lambda: None


@contextlib.contextmanager
def martlet(scenario: Scenario) -> Iterator[Server]:
    with harness.cluster(3, [proxies.SECRET]) as nodes, contextlib.ExitStack() as stack:
        nodes.hold_leaders()
        if scenario.spread_prefixes:
            subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--quiet",
                            *(f"--add={prefix}" for prefix in scenario.spread_prefixes)], check=True, stdout=subprocess.DEVNULL)
        with connect(nodes, 1) as client:
            client.ok("CONFIG", "SET", *(("maxmemory-databases", f"0:noeviction:{scenario.limit}") if scenario.has_quota
                                         else ("maxmemory", scenario.limit)))
        nodes.wait_reported()
        leader = leader_of(nodes)
        if scenario.entry == "proxy":
            port = stack.enter_context(proxies.running(nodes)).port
        else:
            port = nodes.nodes[leader % 3]["plain_port"]
        yield Server(port, True, lambda: nodes.kill(leader))


@contextlib.contextmanager
def redis(program: str, scenario: Scenario) -> Iterator[Server]:
    with harness.redis_server(program=program) as (port, _):
        with Client(port) as client:
            # Redis counts its own overhead, which would leave less room for jobs.
            client.ok("CONFIG", "SET", "maxmemory", client.info("used_memory") + scenario.limit)
        yield Server(port, False)
