"""All clients' buffers share one budget, on nodes and proxies, and an operator can connect at maxclients."""
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import select
import signal
import socket
import threading
import time

import harness
import proxies
import pytest
from harness import Closed, request, wait_until
from messages import Client, connect
from pipelines import leader_of
from test_cluster_check import check
from test_spread import spread

MIB = 1 << 20
# A small entry cache keeps replicated requests out of the measured growth.
SETTINGS = (*harness.CALM, proxies.SECRET, "cluster.shards=1", "cluster.shards-per-node=0", "durability=periodic", "limits.entry-cache=8mb")
MAXMEMORY = 256 * MIB
DEFAULT_BUDGET, SMALL_BUDGET = 64 * MIB, 16 * MIB
# What a process may grow by beside twice the budget: sessions, peer links and the allocator's free pages.
OVERHEAD = 64 * MIB
# Replicas keep this much of recent messages.
RETAINED_MESSAGES = 32 * MIB
CROWD = 200
# How long a client stalls that must not be closed: longer than the 2 s after which it could be.
STALL_SECONDS = 2.5
ENTRIES = ["leader", "follower", "proxy"]
TOO_MANY = "-ERR max number of clients reached"
SPARE_CONNECTIONS = 16


@dataclasses.dataclass
class Server:
    """The node or proxy to which the clients connect."""

    port: int
    pid: int
    log: pathlib.Path
    stack: contextlib.ExitStack

    def connect(self):
        client = self.stack.enter_context(Client(self.port))
        client.socket.settimeout(20 * harness.PATIENCE)
        return client

    def connect_slowly(self):
        """A client for which the kernel buffers little, so that its unread replies stay in the server."""
        client = self.connect()
        client.socket.close()
        client.socket = socket.socket()
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1024)
        client.socket.settimeout(20 * harness.PATIENCE)
        client.socket.connect(("127.0.0.1", self.port))
        return client

    def memory(self, field):
        return int(re.search(rf"{field}:\s+(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[1]) * 1024

    def reset_peak(self):
        pathlib.Path(f"/proc/{self.pid}/clear_refs").write_text("5")
        return self.memory("VmRSS")


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, SETTINGS) as nodes:
        nodes.hold_leaders()
        with connect(nodes, 1) as client:
            client.ok("CONFIG", "SET", "maxmemory", MAXMEMORY)
        yield nodes


@pytest.fixture
def entry():
    return "leader"


@pytest.fixture
def server(nodes, entry):
    with contextlib.ExitStack() as stack:
        if entry == "proxy":
            proxy = stack.enter_context(proxies.running(nodes))
            server = Server(proxy.port, proxy.process.pid, proxy.path / "log", stack)
        else:
            node = nodes.nodes[(leader_of(nodes) - (entry == "leader")) % 3]
            server = Server(node["plain_port"], node["pid"], pathlib.Path(node["dir"]) / "node.log", stack)
        client = server.connect()
        client.ok("FLUSHALL")
        wait_until(lambda: client.info("used_memory_dataset") < MIB, 10, "the earlier test's data is freed")
        # Pages that an earlier test has freed would hide growth.
        client.ok("MEMORY", "PURGE")
        yield server


def set_budget(client, budget):
    client.ok("CONFIG", "SET", "maxmemory-clients", budget)
    wait_until(lambda: client.ask("CONFIG", "GET", "maxmemory-clients")[1] == str(budget), 10, "the budget applies")


def store(client, size):
    """Stores the key `page` without a large request, and returns the reply to its GET."""
    assert client.ask("SETRANGE", "page", size - 1, "x") == size
    return b"$%d\r\n%sx\r\n" % (size, bytes(size - 1))


class Watch:
    """A healthy client that keeps working, and checks the server's growth meanwhile."""

    def __init__(self, server, budget):
        self.server, self.bound, self.client, self.rounds = server, 2 * budget + OVERHEAD, server.connect(), 0
        self.before = server.reset_peak()
        self.evicted_before = self.client.info("evicted_clients")

    def step(self):
        self.rounds += 1
        self.client.ok("SET", "healthy", self.rounds)
        assert self.client.ask("GET", "healthy") == str(self.rounds)
        growth = self.server.memory("VmHWM") - self.before
        assert growth < self.bound, f"the process has grown by {growth // MIB} MiB"

    def evicted(self):
        return self.client.info("evicted_clients") - self.evicted_before

    def wait_for_evictions(self, crowd, count, meanwhile=lambda: None):
        addresses = {f"127.0.0.1:{client.socket.getsockname()[1]}" for client in crowd}

        def is_over():
            meanwhile()
            self.step()
            return self.evicted() >= count

        def is_logged():
            lines = [line for line in self.server.log.read_text().splitlines() if "default" in line]
            return addresses.intersection(re.findall(r"127\.0\.0\.1:\d+", "\n".join(lines)))

        wait_until(is_over, 10, lambda: f"{count} clients are evicted, not {self.evicted()}")
        self.step()
        wait_until(is_logged, 5, "the log names an evicted client's user and address")


def test_the_default_is_auto(server):
    client = server.connect()
    assert client.ask("CONFIG", "GET", "maxmemory-clients") == ["maxmemory-clients", "auto"]
    for wrong in ("101%", "-1", "much"):
        assert client.ask("CONFIG", "SET", "maxmemory-clients", wrong).startswith("-ERR"), wrong


@pytest.mark.parametrize("entry", ENTRIES)
def test_slow_readers(server):
    client = server.connect()
    set_budget(client, "auto")
    store(client, 2 * MIB)
    crowd = [server.connect_slowly() for _ in range(CROWD)]
    watch = Watch(server, DEFAULT_BUDGET)
    for reader in crowd:
        reader.send_raw(request(["GET", "page"]) * 4)
    # Without requests the shard falls asleep, and its lease ends while reads are held.
    time.sleep(STALL_SECONDS)
    watch.wait_for_evictions(crowd, CROWD // 10)


@pytest.mark.parametrize("has_rule", [False, True])
def test_the_reads_that_wake_a_shard_stay_within_the_budget(has_rule):
    with harness.cluster(3, SETTINGS) as nodes, contextlib.ExitStack() as stack:
        nodes.hold_leaders()
        if has_rule:
            spread(nodes, "--add", "cache:")
        leader = nodes.nodes[leader_of(nodes) - 1]
        server = Server(leader["plain_port"], leader["pid"], pathlib.Path(leader["dir"]) / "node.log", stack)
        client = server.connect()
        set_budget(client, SMALL_BUDGET)
        store(client, 4 * MIB)
        crowd = [server.connect_slowly() for _ in range(40)]
        watch = Watch(server, SMALL_BUDGET)
        # The lease ends, and the paused followers make all reads wait for the same round of heartbeats.
        time.sleep(STALL_SECONDS)
        with contextlib.ExitStack() as paused:
            for pid in {node["pid"] for node in nodes.nodes} - {server.pid}:
                os.kill(pid, signal.SIGSTOP)
                paused.callback(os.kill, pid, signal.SIGCONT)
            for reader in crowd:
                reader.send_raw(request(["GET", "page"]))
            assert client.ask("PING") == "PONG"
        watch.wait_for_evictions(crowd, 1)


def test_held_reads_stay_within_the_budget_when_their_node_becomes_the_leader():
    with harness.cluster(3, SETTINGS) as nodes, contextlib.ExitStack() as stack:
        nodes.hold_leaders()
        leader = leader_of(nodes)
        followers = [Server(node["plain_port"], node["pid"], pathlib.Path(node["dir"]) / "node.log", stack)
                     for node in nodes.nodes if node["number"] != leader]
        client = followers[0].connect()
        set_budget(client, SMALL_BUDGET)
        store(client, 2 * MIB)
        nodes.wait_reported()
        crowds = {Watch(server, SMALL_BUDGET): [server.connect_slowly() for _ in range(CROWD // 2)] for server in followers}
        for crowd in crowds.values():
            for reader in crowd:
                reader.send_raw(request(["GET", "page"]) * 4)
        for watch, crowd in crowds.items():
            watch.wait_for_evictions(crowd, 1)
        nodes.kill(leader)
        for watch in crowds:
            watch.step()
        for watch, crowd in crowds.items():
            watch.wait_for_evictions(crowd, watch.evicted() + 8)


def test_the_unsent_end_of_a_reply_does_not_keep_its_whole_buffer(server):
    client = server.connect()
    set_budget(client, "auto")
    store(client, 2 * MIB)
    # With the usual segment size, the kernel takes most of each reader's first replies.
    crowd = [server.connect() for _ in range(CROWD)]
    watch = Watch(server, DEFAULT_BUDGET)
    for reader in crowd:
        reader.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        reader.send_raw(request(["GET", "page"]) * 4)
    watch.wait_for_evictions(crowd, CROWD // 10)


@pytest.mark.parametrize("entry", ENTRIES)
def test_stalled_subscribers(server):
    publisher = server.connect()
    set_budget(publisher, SMALL_BUDGET)
    # A channel each, because subscribers of one channel share its messages.
    crowd = [server.connect_slowly().subscribe(f"news:{number}") for number in range(CROWD // 2)]
    watch = Watch(server, SMALL_BUDGET)
    watch.bound += RETAINED_MESSAGES
    for number in range(len(crowd)):
        for _ in range(7):
            assert publisher.ask("PUBLISH", f"news:{number}", bytes(256 << 10)) in (0, 1)
        watch.step()
    watch.wait_for_evictions(crowd, len(crowd) // 2)


@pytest.mark.parametrize("entry", ["leader", "proxy"])
def test_subscribers_share_a_large_message(server):
    publisher = server.connect()
    set_budget(publisher, SMALL_BUDGET)
    crowd = [server.connect_slowly() for _ in range(CROWD)]
    for subscriber in crowd[::2]:
        subscriber.run("HELLO", 3)
    for subscriber in crowd:
        subscriber.run("SUBSCRIBE", "news")
    watch = Watch(server, 0)
    texts = [b"first", b"m" * MIB, b"between", b"n" * MIB, b"last"]
    for text in texts:
        publisher.run("PUBLISH", "news", text)
    wait_until(lambda: re.search(r"omem=\d{7}", publisher.ask("CLIENT", "LIST")), 10, "the messages wait")
    time.sleep(STALL_SECONDS)
    watch.step()
    assert watch.evicted() == 0 and publisher.info("mem_clients_normal") < SMALL_BUDGET
    for subscriber, kind in zip(crowd[:4], b">*>*", strict=True):
        is_complete = [subscriber.reply() == bytes([kind]) + request(["message", "news", text])[1:] for text in texts]
        assert all(is_complete)
    for subscriber in crowd:
        subscriber.socket.close()
    wait_until(lambda: 0 <= publisher.info("mem_clients_normal") < 1000, 10, "nothing is counted any more")


def test_idle_clients_keep_no_large_buffers(server):
    crowd = [server.connect() for _ in range(2 * CROWD)]
    before = server.reset_peak()
    for client in crowd:
        # The request ends in a second read, so it passes through the input buffer.
        assert len(client.run("ECHO", bytes(65_520))) > 65_520
    assert server.memory("VmHWM") - before < 12 * MIB


@pytest.mark.parametrize("entry", ENTRIES)
def test_half_sent_requests(server):
    set_budget(server.connect(), SMALL_BUDGET)
    crowd = [server.connect() for _ in range(CROWD)]
    watch = Watch(server, SMALL_BUDGET)
    unsent = dict.fromkeys(crowd, memoryview(request(["SET", "upload", bytes(2 * MIB)]))[:MIB])
    for client in crowd:
        client.socket.setblocking(False)

    def send_more():
        for client, rest in unsent.items():
            with contextlib.suppress(BlockingIOError, ConnectionError):
                unsent[client] = rest and rest[client.socket.send(rest):]

    watch.wait_for_evictions(crowd, CROWD // 10, send_more)
    assert watch.client.ask("EXISTS", "upload") == 0


def test_a_prompt_writer_passes_a_long_line_of_stalled_ones(server):
    writer = server.connect()
    set_budget(writer, 4 * MIB)
    evicted = writer.info("evicted_clients")
    crowd = [server.connect() for _ in range(4 * CROWD)]
    # A connection that is still in the listener's backlog would join the line behind the writer.
    for client in crowd:
        client.ask("PING")
    for client in crowd:
        client.send_raw(request(["SET", "upload", bytes(200_000)])[:30_000])
    writer.ok("SET", "document", bytes(300_000))
    # Behind the line, it would have waited until most of them were closed.
    assert writer.info("evicted_clients") - evicted < CROWD


@pytest.mark.parametrize("entry", ENTRIES)
def test_prompt_clients_with_large_values_are_never_closed(server):
    observer = server.connect()
    set_budget(observer, "auto")
    page = store(observer, 10 * MIB)
    evicted = observer.info("evicted_clients")
    # The writers alone exceed the budget, and the readers alone exceed twice the budget.
    exchanges = [(request(["SET", "upload", bytes(10 * MIB)]), b"+OK\r\n")] * 10 + [(request(["GET", "page"]), page)] * 20
    start = threading.Barrier(len(exchanges))

    def exchange(client, pair):
        start.wait()
        client.send_raw(pair[0])
        return client.reply() == pair[1]

    with concurrent.futures.ThreadPoolExecutor(len(exchanges)) as pool:
        assert all(pool.map(exchange, [server.connect() for _ in exchanges], exchanges))
    assert observer.info("evicted_clients") == evicted


@pytest.mark.parametrize("entry", ENTRIES)
def test_clients_may_send_whole_pipelines_before_they_read(server):
    observer = server.connect()
    set_budget(observer, "auto")
    evicted = observer.info("evicted_clients")
    value, count = b"v" * 100_000, 400
    pipeline = (request(["SET", "page", value]) + request(["GET", "page"])) * count

    def exchange(client):
        client.send_raw(pipeline)
        return sum(value in client.reply() for _ in range(2 * count))

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert list(pool.map(exchange, [server.connect() for _ in range(4)])) == [count] * 4
    assert observer.info("evicted_clients") == evicted


@pytest.mark.parametrize("entry", ENTRIES)
def test_one_client_may_read_a_huge_reply_late(server):
    client = server.connect()
    set_budget(client, "auto")
    page = store(client, 100 * MIB)
    client.send("GET", "page")
    assert select.select([client.socket], [], [], 20 * harness.PATIENCE)[0]
    time.sleep(STALL_SECONDS)
    is_complete = client.reply() == page
    assert is_complete


@pytest.mark.parametrize("budget", [8 * MIB, "3%"])
def test_an_explicit_budget_closes_a_single_client(server, budget):
    client, reader = server.connect(), server.connect_slowly()
    set_budget(client, budget)
    store(client, 12 * MIB)
    watch = Watch(server, 8 * MIB)
    reader.send("GET", "page")
    watch.wait_for_evictions([reader], 1)
    assert reader.is_closed() and watch.evicted() == 1


@pytest.mark.parametrize("entry", ["leader", "proxy"])
def test_no_evict_spares_a_client(server):
    client, spared, other = server.connect(), server.connect_slowly(), server.connect_slowly()
    set_budget(client, SMALL_BUDGET)
    page = store(client, 20 * MIB)
    watch = Watch(server, DEFAULT_BUDGET)
    spared.ok("CLIENT", "NO-EVICT", "on")
    spared.send("GET", "page")
    assert select.select([spared.socket], [], [], 20 * harness.PATIENCE)[0]
    # The other reader stalls later, so it would be closed second.
    other.send("GET", "page")
    watch.wait_for_evictions([other], 1)
    is_complete = spared.reply() == page
    assert is_complete


def add_topic(client, command, name):
    """Returns the error, if there is one."""
    reply = client.ask("CLIENT", "TRACKING", "on", "BCAST", "PREFIX", name) if command == "tracking" else client.ask(command, name)
    return reply if isinstance(reply, str) and reply.startswith("-") else None


@pytest.mark.parametrize(("entry", "command"), [("leader", "tracking"), ("follower", "psubscribe"), ("proxy", "subscribe")])
def test_topics_beyond_the_budget_are_refused(server, command):
    client, greedy, modest = server.connect(), server.connect(), server.connect()
    set_budget(client, SMALL_BUDGET)
    greedy.ok("CLIENT", "SETNAME", "greedy")
    watch = Watch(server, SMALL_BUDGET)
    names = [f"{number:04}".ljust(15_000, "x") for number in range(1000)]
    count, error = next(((count, error) for count, name in enumerate(names) if (error := add_topic(greedy, command, name))), (0, ""))
    assert error.startswith("-OOM") and "maxmemory-clients" in error and count > 20
    watch.step()
    assert int(re.search(r"name=greedy .*tot-mem=(\d+)", client.ask("CLIENT", "LIST"))[1]) >= count * 15_000
    # The refused client keeps its topics, and a client with few is not refused.
    assert add_topic(greedy, command, names[0]) is None or command == "tracking"
    for number in range(4):
        assert add_topic(modest, command, f"news:{number}") is None
    assert add_topic(modest, command, names[count]).startswith("-OOM")
    greedy.socket.close()
    wait_until(lambda: add_topic(modest, command, names[count]) is None, 10, "a closed client's topics are released")


def test_stalled_watchers(server):
    set_budget(server.connect(), SMALL_BUDGET)
    watch, crowd = Watch(server, SMALL_BUDGET), [server.connect() for _ in range(24)]
    for watcher in crowd:
        watcher.ok("WATCH", *(f"{number:04}".ljust(1000, "x") for number in range(1000)))
    watch.wait_for_evictions(crowd, 1)


def test_zero_disables_the_budget(server):
    client = server.connect()
    set_budget(client, 0)
    page = store(client, 4 * MIB)
    crowd = [server.connect_slowly() for _ in range(24)]
    for reader in crowd:
        reader.send("GET", "page")
    wait_until(lambda: len(select.select([reader.socket for reader in crowd], [], [], 0)[0]) == len(crowd), 10, "no read waits")
    time.sleep(STALL_SECONDS)
    assert all(reader.reply() == page for reader in crowd)


@pytest.fixture(scope="module")
def single():
    with harness.cluster(1, ("cluster.shards=1", "node.loops=1")) as nodes, connect(nodes, 1) as admin:
        admin.ok("ACL", "SETUSER", "leak", "on", ">word", "+@all")
        admin.ok("ACL", "SETUSER", "operator", "on", ">word", "+@all")
        yield nodes, admin


@pytest.fixture
def connect_to_full(single):
    """Connects to a node at maxclients, of whose five connections the user `leak` holds four."""
    nodes, admin = single
    wait_until(lambda: admin.info("connected_clients") == 1, 10, "earlier clients are gone")
    admin.ok("CONFIG", "SET", "maxclients", 5)
    with contextlib.ExitStack() as stack:
        for _ in range(4):
            stack.enter_context(connect(nodes, 1)).ok("AUTH", "leak", "word")
        yield lambda: stack.enter_context(connect(nodes, 1))


def is_served(client):
    with contextlib.suppress(Closed, ConnectionError):
        return client.ask("PING") == "PONG"
    return False


@pytest.mark.parametrize("remedy", [("CLIENT", "KILL", "USER", "leak"), ("CONFIG", "SET", "maxclients", 50)], ids=["kill", "raise"])
def test_an_operator_gets_in_at_maxclients(connect_to_full, remedy):
    assert not is_served(connect_to_full())
    operator = connect_to_full()
    operator.ok("AUTH", "operator", "word")
    assert "proto" in operator.ask("HELLO", 2)
    assert operator.info("maxclients") == 5
    assert operator.ask("CLIENT", "LIST").count("user=leak") == 4
    assert operator.ask(*remedy) in (4, "OK")
    wait_until(lambda: is_served(connect_to_full()), 5, "clients are served again")


def test_the_status_reports_refused_clients(single, connect_to_full):
    def is_reported():
        assert not is_served(connect_to_full())
        problems = json.loads(harness.admin(single[0].nodes[0], "/topology")[1])["problems"]
        return "too-many-clients" in str(problems)

    wait_until(is_reported, 5, "the status has the problem")
    # A leak must not block a rolling restart.
    wait_until(lambda: is_reported() and check(single[0]).returncode == 0, 5, "the cluster check passes")


def test_a_spare_connection_runs_nothing_else(single, connect_to_full):
    client = connect_to_full()
    assert client.info("maxclients") == 5
    client.send_raw(request(["SET", "key", 1]) + request(["INFO"]))
    assert client.rest() == [TOO_MANY]
    assert single[1].ask("EXISTS", "key") == 0


def test_an_idle_spare_connection_is_closed(connect_to_full):
    silent, client = connect_to_full(), connect_to_full()
    assert client.info("maxclients") == 5
    assert silent.rest() == client.rest() == [TOO_MANY]


def test_a_new_connection_displaces_the_oldest_idle_one(connect_to_full):
    def displaces():
        oldest, *others = [connect_to_full() for _ in range(SPARE_CONNECTIONS + 1)]
        try:
            # Had the oldest one only timed out, the others would have too.
            return oldest.rest() == [TOO_MANY] and all(isinstance(client.ask("CLIENT", "ID"), int) for client in others)
        except (Closed, ConnectionError):
            return False
        finally:
            for client in (oldest, *others):
                client.close()

    # Repeated, in case the machine stalls until they all time out.
    wait_until(displaces, 2, "only the oldest connection is closed")
