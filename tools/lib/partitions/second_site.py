"""The drill of docs/second-site.md: lose the main site, promote the standby, measure the loss, fence the old site, and return."""
import contextlib
import dataclasses
import json
import pathlib
import shutil
import threading
import time
from collections.abc import Callable

from containers import run
from harness import MARTLET, Closed, RawClient, wait_until
from partitions import network, world
from partitions.servers import CLUSTER_PORT, PLAIN_PORT, SECRET, WELL_SECONDS
from partitions.slow_links import Link

MAIN, STANDBY = (1, 2), 3
OLD_PASSWORD, NEW_PASSWORD, NEW_SECRET = "before-the-loss", "after-the-loss", "the-secret-after-the-loss"
ONE_WAY_SECONDS = 0.02
# The link between the sites fails this long before the main site does.
CUT_OFF_SECONDS = 1
BETWEEN_SITES = [pair for node in MAIN for pair in ((node, STANDBY), (STANDBY, node))]


def ask(node: int, password: str, *words: object) -> bytes:
    """One request of a client: its reply, the error of the login, or nothing."""
    def request() -> bytes:
        with contextlib.suppress(OSError, Closed), RawClient(network.address_of(node), PLAIN_PORT, 5) as client:
            login = client.run("AUTH", password)
            return client.run(*words) if login == b"+OK\r\n" else login
        return b""
    return network.inside(network.CLIENTS, request)


def martlet(node: int, *words: object) -> str:
    return run(*network.command_on(node, MARTLET, *words)).stdout


class Writer:
    """Appends 0, 1, 2 and so on to a list, and stops at the first write that isn't acknowledged."""

    def __init__(self, node: int, password: str, key: str) -> None:
        self.key = key
        self.acknowledged_at: list[float] = []
        self._is_stopped = threading.Event()
        self._thread = network.on_host(network.CLIENTS, lambda: self._write(node, password))
        self.wait_for(20)

    def wait_for(self, count: int) -> None:
        wanted = len(self.acknowledged_at) + count
        wait_until(lambda: len(self.acknowledged_at) >= wanted, WELL_SECONDS, f"writes to {self.key} are acknowledged")

    def stop(self) -> int:
        """Returns the number of acknowledged writes."""
        self._is_stopped.set()
        self._thread.join()
        return len(self.acknowledged_at)

    def stored(self, node: int, password: str) -> list[int]:
        reply = ask(node, password, "LRANGE", self.key, 0, -1)
        assert reply.startswith(b"*"), f"node-{node} answers {reply!r}"
        return [int(line) for line in reply.split()[2::2]]

    def _write(self, node: int, password: str) -> None:
        with contextlib.suppress(OSError, Closed), RawClient(network.address_of(node), PLAIN_PORT, 30) as client:
            client.run("AUTH", password)
            while not self._is_stopped.wait(0.01) and client.run("RPUSH", self.key, len(self.acknowledged_at)).startswith(b":"):
                self.acknowledged_at.append(time.monotonic())


@dataclasses.dataclass
class Outcome:
    acknowledged_count: int = 0
    lost_count: int = 0
    # Lost writes that the old site's disks still had.
    retrieved_count: int = 0
    violations: list[str] = dataclasses.field(default_factory=list)


class Drill:
    def __init__(self, made: world.World, tell: Callable[[str], None]) -> None:
        self._world, self._tell = made, tell
        self._outcome = Outcome()

    def run(self) -> Outcome:
        self._world.network.delay("distance", BETWEEN_SITES, Link(delay=ONE_WAY_SECONDS))
        assert ask(MAIN[0], OLD_PASSWORD, "CONFIG", "SET", "cluster-leader-zones", "main") == b"+OK\r\n"
        wait_until(lambda: network.inside(STANDBY, self._world.target.state, STANDBY) == [], WELL_SECONDS, "the main site leads all shards")
        before = Writer(MAIN[0], OLD_PASSWORD, "before")
        replicated_count, lost_token = self._lose_main_site(before)
        self._promote()
        self._measure(before, replicated_count, lost_token)
        after = Writer(STANDBY, NEW_PASSWORD, "after")
        self._retrieve(before)
        self._test_fence()
        self._return(after)
        return self._outcome

    def _check(self, holds: bool, violation: str) -> None:
        if not holds:
            self._outcome.violations.append(violation)

    def _token(self, node: int, password: str) -> int:
        reply = ask(node, password, "LOCK.ACQUIRE", "lock", "owner", "PX", 600_000)
        assert reply.startswith(b":"), f"LOCK.ACQUIRE answers {reply!r}"
        return int(reply[1:])

    def _lose_main_site(self, writer: Writer) -> tuple[int, int]:
        """Returns how many writes the standby certainly has, and a fencing token that it lacks."""
        writer.wait_for(100)
        replicated_count = len(writer.acknowledged_at)
        self._tell(f"the main site serves, with the standby {2000 * ONE_WAY_SECONDS:g} ms away")
        writer.wait_for(100)
        self._world.network.set("cut", [network.rule(*pair, "DROP") for pair in BETWEEN_SITES])
        time.sleep(CUT_OFF_SECONDS)
        writer.wait_for(1)
        token = self._token(MAIN[0], OLD_PASSWORD)
        for host in map(self._world.host, MAIN):
            host.disk.cut_power()
            host.kill()
            host.disk.remount()
        self._outcome.acknowledged_count = writer.stop()
        self._tell(f"the link between the sites fails, and {CUT_OFF_SECONDS} s later the main site loses power")
        return replicated_count, token

    def _change_credentials(self, node: int) -> None:
        host, new = self._world.host(node), {SECRET: NEW_SECRET, OLD_PASSWORD: NEW_PASSWORD}
        host.commands = [(name, [new.get(word, word) for word in command]) for name, command in host.commands]

    def _promote(self) -> None:
        begin, standby = time.monotonic(), self._world.host(STANDBY)
        self._check(not ask(STANDBY, OLD_PASSWORD, "SET", "early", 1).startswith(b"+"), "the standby accepted a write before its promotion")
        standby.stop()
        self._change_credentials(STANDBY)
        standby.start()
        wait_until(lambda: (self._world.target.topology(STANDBY) or {}).get("directory"), WELL_SECONDS, "the standby has restarted")
        martlet(STANDBY, "cluster", "recover", "--yes")
        wait_until(lambda: ask(STANDBY, NEW_PASSWORD, "SET", "promoted", 1) == b"+OK\r\n", WELL_SECONDS, "the standby accepts writes")
        self._tell(f"the standby has a new secret and password, and is promoted: {time.monotonic() - begin:.1f} s")

    def _measure(self, writer: Writer, replicated_count: int, lost_token: int) -> None:
        stored = writer.stored(STANDBY, NEW_PASSWORD)
        self._check(stored == list(range(len(stored))), "the surviving writes have a gap, a duplicate or another order")
        self._check(len(stored) >= replicated_count, "writes are lost that had long been replicated")
        lost = writer.acknowledged_at[len(stored):]
        self._outcome.lost_count = len(lost)
        self._tell(f"lost: the last {len(lost)} of {len(writer.acknowledged_at)} acknowledged writes"
                   + (f", those of {lost[-1] - lost[0]:.2f} s" if lost else ""))
        self._check(self._token(STANDBY, NEW_PASSWORD) > lost_token, "a fencing token is not above a lost one")

    def _test_fence(self) -> None:
        """The accident that the fence is for: power and the link return, and the old nodes start by themselves."""
        self._world.network.clear("cut")
        for node in MAIN:
            self._world.host(node).start()
        wait_until(lambda: ask(MAIN[0], OLD_PASSWORD, "SET", "stray", 1) == b"+OK\r\n", WELL_SECONDS, "the old site forms its own majority")
        self._check(all(ask(node, NEW_PASSWORD, "SET", "misled", 1).startswith(b"-WRONGPASS") for node in MAIN),
                    "the old site accepted a client of the promoted site")
        self._check(ask(STANDBY, NEW_PASSWORD, "EXISTS", "promoted", "stray") == b":1\r\n", "the old site changed the promoted site")
        for node in MAIN:
            self._world.host(node).stop()
        self._tell("the old site restarts by accident: it refuses the new password, and the promoted site refuses its nodes")

    def _retrieve(self, writer: Writer) -> None:
        """Turns the old site's disks into a backup, and reads that in a node of its own."""
        path = self._world.host(MAIN[0]).path
        martlet(MAIN[0], "recover", *(self._world.host(node).disk.point / "data" for node in MAIN), "--to", "latest", "--stopped", "--out", path / "old-site")
        [node] = json.loads(martlet(network.CLIENTS, "local", "start", "--nodes", 1, "--dir", path / "scratch", "--json"))["nodes"]

        def count() -> int:
            with RawClient("127.0.0.1", node["plain_port"]) as client:
                return int(client.run("LLEN", writer.key)[1:])
        try:
            martlet(network.CLIENTS, "restore", path / "old-site", "--connect", f"127.0.0.1:{CLUSTER_PORT}")
            missing_count = max(0, self._outcome.acknowledged_count - network.inside(network.CLIENTS, count))
        finally:
            martlet(network.CLIENTS, "local", "stop", "--dir", path / "scratch")
        self._check(missing_count == 0, f"the old site's disks lack {missing_count} acknowledged writes")
        self._outcome.retrieved_count = self._outcome.lost_count - missing_count
        self._tell(f"martlet recover reads {self._outcome.retrieved_count} of the lost writes from the old site's disks")

    def _return(self, writer: Writer) -> None:
        begin, target = time.monotonic(), self._world.target

        def members() -> set[str]:
            return {node["id"] for node in wait_until(lambda: target.topology(STANDBY), WELL_SECONDS, "the standby reports")["nodes"]
                    if node.get("name") != f"node-{STANDBY}"}
        former = members()
        for node in MAIN:
            shutil.rmtree(self._world.host(node).disk.point / "data")
            self._change_credentials(node)
            self._world.host(node).start()
        wait_until(lambda: not former & members(), WELL_SECONDS, "the cluster has dropped the lost nodes")
        self._world.wait_rebuilt()
        wait_until(lambda: network.inside(STANDBY, target.state, STANDBY) == [], WELL_SECONDS, "the main site leads all shards again")
        writer.wait_for(20)
        count = writer.stop()
        self._world.host(STANDBY).kill()
        wait_until(lambda: ask(MAIN[0], NEW_PASSWORD, "SET", "returned", 1) == b"+OK\r\n", WELL_SECONDS, "the main site serves alone")
        self._check(writer.stored(MAIN[0], NEW_PASSWORD) == list(range(count)), "the return lost or repeated a write")
        self._check(ask(MAIN[0], NEW_PASSWORD, "EXISTS", "stray") == b":0\r\n", "a write to the old site has come back")
        self._tell(f"the emptied main site is rebuilt and leads again after {time.monotonic() - begin:.1f} s, with all {count} writes since the promotion")


def drill(path: pathlib.Path, tell: Callable[[str], None] = print) -> Outcome:
    """Moves this process into a new network. The nodes' logs stay in `path`."""
    def options_of(node: int) -> list[str]:
        return ["--node.zone", "main" if node in MAIN else "standby", "--security.password", OLD_PASSWORD,
                "--journal.retention", "1h", "--cluster.shards", "3"]

    with world.world(path, 3, "martlet", "sync", moves_copies=True, options_of=options_of) as made:
        return Drill(made, tell).run()
