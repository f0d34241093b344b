"""The deployments under load: three Martlet nodes, or one redis-server."""
import contextlib
import dataclasses
import pathlib
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence

import elections
import harness
import proxies
from messages import Client, connect
from pipelines import leader_of

MIB = 1 << 20


@dataclasses.dataclass(frozen=True)
class Server:
    # Where clients connect.
    port: int
    # Every process, by a name such as "node 1".
    pids: dict[str, int]
    # None for Redis.
    nodes: harness.LocalCluster | None = None
    # The node that led database 0 at the start.
    leader: int = 0

    @property
    def is_martlet(self) -> bool:
        return self.nodes is not None

    def kill_leader(self) -> None:
        if self.nodes:
            self.nodes.kill(self.leader)

    def peak_memory(self) -> tuple[int, str]:
        """The highest peak RSS of a process, and that process's name."""
        return max((int(kib) << 10, name) for name, pid in self.pids.items()
                   for kib in re.findall(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text()))

    def terms(self) -> dict[int, int]:
        return elections.terms(self.nodes) if self.nodes else {}

    def elections_since(self, terms: dict[int, int]) -> list[str]:
        """A failure if a shard's Raft term has risen."""
        count = sum(term > terms.get(shard, term) for shard, term in self.terms().items())
        return [f"an election in {count} of {len(terms)} shards"] if count else []


@contextlib.contextmanager
def martlet(entry: str, logs: pathlib.Path, parameters: Sequence[object] = (), spread_prefixes: Sequence[str] = (),
            settings: Sequence[str] = ()) -> Iterator[Server]:
    """`entry` is relative to database 0's leader, and `parameters` are the arguments of a CONFIG SET. `logs` gets the processes' logs."""
    logs.mkdir(parents=True, exist_ok=True)
    with harness.cluster(3, [proxies.SECRET, *settings]) as nodes, contextlib.ExitStack() as stack:
        for node in nodes.nodes:
            stack.callback(shutil.copy, pathlib.Path(node["dir"]) / "node.log", logs / f"node-{node['number']}.log")
        nodes.hold_leaders()
        if spread_prefixes:
            subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--quiet",
                            *(f"--add={prefix}" for prefix in spread_prefixes)], check=True, stdout=subprocess.DEVNULL)
        if parameters:
            with connect(nodes, 1) as client:
                client.ok("CONFIG", "SET", *parameters)
        nodes.wait_reported()
        leader = leader_of(nodes)
        pids = {f"node {node['number']}": node["pid"] for node in nodes.nodes}
        if entry == "proxy":
            proxy = stack.enter_context(proxies.running(nodes))
            stack.callback(shutil.copy, proxy.path / "log", logs / "proxy.log")
            port, pids["the proxy"] = proxy.port, proxy.process.pid
        else:
            port = nodes.nodes[(leader - (entry == "leader")) % 3]["plain_port"]
        yield Server(port, pids, nodes, leader)


@contextlib.contextmanager
def redis(program: str, *options: str, limit: int = 0) -> Iterator[Server]:
    """`limit` is the memory for data, or 0 for no limit."""
    with harness.redis_server(*options, program=program) as (port, pid):
        if limit:
            with Client(port) as client:
                # Redis counts its own overhead, which would leave less memory for data.
                client.ok("CONFIG", "SET", "maxmemory", client.info("used_memory") + limit)
        yield Server(port, {"Redis": pid})
