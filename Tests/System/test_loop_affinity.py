"""Standalone clients, proxies and peer links are served by the event loop that holds their data."""
import concurrent.futures
import contextlib
import re
import socket
import threading

import pytest

import harness
import proxies
from certificates import Authority
from harness import request, wait_until
from messages import Client, next_reply

SETTINGS = (*harness.CALM, proxies.SECRET, "durability=periodic", "journal.segment-size=1mb")
# A client migrates on this socket read after SELECT.
THRESHOLD = 16
FORWARDS, MIGRATIONS, RELAYS = "martlet_forwards", "martlet_client_migrations", "martlet_relayed_frames"


@pytest.fixture(scope="module")
def authority():
    with harness.folder() as path:
        yield Authority(path)


@pytest.fixture(scope="module")
def single(authority):
    """One node on which databases 0, 1 and 2 have a loop each."""
    with harness.cluster(1, (*SETTINGS, "node.loops=3", *authority.settings("allowed"))) as nodes:
        yield nodes


@pytest.fixture
def connect(single):
    with contextlib.ExitStack() as stack:
        yield lambda node=single.nodes[0], protocol=2: stack.enter_context(Client(node["plain_port"], protocol))


@pytest.fixture
def observer(connect):
    client = connect()
    client.ok("FLUSHALL")
    client.ok("CONFIG", "RESETSTAT")
    return client


def use(client, database, reads=2 * THRESHOLD):
    client.ok("SELECT", database)
    for _ in range(reads):
        assert client.ask("GET", "absent") is None


def test_clients_start_on_the_loop_of_database_0(connect, observer):
    for number in range(1, 7):
        assert connect().ask("INCR", "n") == number
    assert observer.info(FORWARDS) == 0


@pytest.mark.parametrize("has_tls", [False, True])
def test_client_follows_select_with_its_state(connect, observer, authority, has_tls):
    observer.ok("ACL", "SETUSER", "limited", "on", ">word", "~absent", "+@all")
    client = connect()
    if has_tls:
        client.socket = authority.context().wrap_socket(client.socket, server_hostname="localhost")
    client.ask("HELLO", 3, "AUTH", "limited", "word", "SETNAME", "mover")
    client.ok("CLIENT", "NO-TOUCH", "ON")

    def identity():
        return re.findall(r"\b(?:id|addr|laddr|name|flags|user|resp|tls)=\S+", client.ask("CLIENT", "INFO"))

    before = identity()
    for database in (1, 2, 0):
        use(client, database, 100)
        assert identity() == before
        assert client.ask("GET", "other").startswith("-NOPERM")
    assert observer.info(FORWARDS) == 3 * (THRESHOLD - 1)
    assert observer.info(MIGRATIONS) == 3
    assert observer.info("total_connections_received") == 1
    assert observer.ask("ACL", "DELUSER", "limited") == 1
    assert client.is_closed()


def test_client_that_keeps_switching_stays(connect, observer):
    client = connect()
    for number in range(30):
        use(client, number % 3, 4)
    assert observer.info(MIGRATIONS) == 0


def test_migrated_client_is_unblocked_and_killed_by_its_id(connect, observer):
    client = connect()
    number = client.ask("CLIENT", "ID")
    use(client, 1, THRESHOLD - 1)
    client.send("BLPOP", "queue", 0)
    wait_until(lambda: observer.ask("CLIENT", "UNBLOCK", number) == 1, 10, "the client is unblocked")
    assert client.next() is None
    use(client, 1)
    assert observer.info(MIGRATIONS) == 1
    assert observer.ask("CLIENT", "KILL", "ID", number) == 1
    assert client.is_closed()


def test_half_close_during_migration(connect, observer):
    client = connect()
    use(client, 1, THRESHOLD - 1)
    client.send_raw(request(["INCR", "n"]) * 100)
    client.socket.shutdown(socket.SHUT_WR)
    assert client.rest() == list(range(1, 101))
    assert observer.info(MIGRATIONS) == 1


def test_migrated_client_counts_once_toward_maxclients(connect, observer):
    wait_until(lambda: observer.info("connected_clients") == 1, 10, "earlier clients are gone")
    observer.ok("CONFIG", "SET", "maxclients", 3)
    try:
        use(connect(), 1)
        use(connect(), 2)
        assert connect().ask("PING") == "-ERR max number of clients reached"
        assert observer.info(MIGRATIONS) == 2
    finally:
        observer.ok("CONFIG", "SET", "maxclients", 1000)


def test_watch_and_multi_delay_migration(connect, observer):
    client, writer = connect(), connect()
    for each in (client, writer):
        each.ok("SELECT", 1)
    client.ok("WATCH", "k")
    use(client, 1)
    writer.ok("SET", "k", 1)
    client.ok("MULTI")
    assert client.ask("GET", "k") == "QUEUED"
    client.send_raw(request(["EXEC"]) + request(["MULTI"]))
    assert [client.next(), client.next()] == [None, "OK"]
    assert client.ask("INCR", "k") == "QUEUED"
    assert client.ask("EXEC") == [2]
    assert observer.info(MIGRATIONS) == 0
    use(client, 1)
    assert observer.info(MIGRATIONS) == 1


def test_subscribers_tracking_clients_and_redirect_targets_stay(connect, observer):
    subscriber, tracked, target = (connect(protocol=3) for _ in range(3))
    number = target.ask("CLIENT", "ID")
    use(target, 1)
    subscriber.subscribe("news")
    tracked.ok("CLIENT", "TRACKING", "ON", "REDIRECT", number)
    assert tracked.ask("GET", "k") is None
    for client in (subscriber, tracked, target):
        use(client, 2)
    observer.ok("SET", "k", 1)
    assert target.next() == ["invalidate", ["k"]]
    assert observer.ask("PUBLISH", "news", "hello") == 1
    assert subscriber.next() == ["message", "news", "hello"]
    assert observer.info(MIGRATIONS) == 1


def test_pipelines_and_client_list_are_exact_during_migrations(connect, observer):
    movers, listers = [connect() for _ in range(6)], [connect() for _ in range(3)]
    ids = sorted(client.ask("CLIENT", "ID") for client in movers)
    for database, lister in enumerate(listers):
        use(lister, database)
    done = threading.Event()

    def move(client):
        visit = movers.index(client)
        while not done.is_set():
            visit += 1
            client.ok("SELECT", visit % 3)
            # Each write ends within a request, and one batch is always unanswered.
            increment = request(["INCR", f"{id(client)}:{visit}"])
            client.send_raw(increment * 2 + increment[:9])
            for count in range(1, 80, 2):
                client.send_raw(increment[9:] + increment + increment[:9])
                assert [client.next(), client.next()] == [count, count + 1]
            client.send_raw(increment[9:])
            assert [client.next() for _ in range(3)] == [81, 82, 83]

    def watch(client):
        while not done.is_set():
            client.send_raw(request(["CLIENT", "LIST", "ID", *ids]) * 10)
            for _ in range(10):
                assert sorted(map(int, re.findall(r"^id=(\d+)", client.next(), re.M))) == ids

    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        tasks = [pool.submit(move, client) for client in movers] + [pool.submit(watch, client) for client in listers]
        try:
            wait_until(lambda: observer.info(MIGRATIONS) >= 150 or any(task.done() for task in tasks), 20, "150 migrations")
        finally:
            done.set()
        for task in tasks:
            task.result()


def test_proxy_link_is_on_the_loop_of_database_0(single, observer):
    for _ in range(2):
        with proxies.running(single) as proxy, Client(proxy.port) as client:
            before = observer.info(RELAYS)
            use(client, 0, 200)
            assert observer.info(RELAYS) - before < 100


@pytest.mark.parametrize("setting", [harness.ROUND_ROBIN, "plain.database0=sharded"])
def test_round_robin(connect, setting):
    with harness.cluster(1, (*SETTINGS, "node.loops=2", setting)) as nodes:
        first, second = connect(nodes.nodes[0]), connect(nodes.nodes[0])
        for client in (first, second):
            use(client, 0, 50)
        assert (first.info(FORWARDS), first.info(MIGRATIONS)) == (50, 0)
        for client in (first, second):
            use(client, 1)
        assert first.info(MIGRATIONS) == (setting != harness.ROUND_ROBIN)


def test_no_request_crosses_loops_in_a_cluster(connect):
    """On leaders, followers and nodes without a replica, also after a restart."""
    with harness.cluster(3, (*SETTINGS, "node.loops=2", "cluster.replicas=2")) as nodes:
        nodes.restart(2)
        nodes.wait_ready()
        observers = [connect(node) for node in nodes.nodes]
        for node in nodes.nodes:
            client = connect(node)
            for database in (0, 1):
                use(client, database)
                before = sum(each.info(RELAYS) for each in observers)
                for _ in range(100):
                    client.ok("SET", "k", "v")
                assert sum(each.info(RELAYS) for each in observers) - before < 50
            assert client.info(MIGRATIONS) == 1


@contextlib.contextmanager
def paused(nodes, *numbers):
    for number in numbers:
        nodes.pause(number)
    try:
        yield
    finally:
        for number in numbers:
            nodes.resume(number)


def test_hung_peers_affect_all_loops_alike(connect):
    with harness.cluster(3, (*SETTINGS, "node.loops=2")) as nodes:
        wait_until(lambda: nodes.slots_led_by(2) or nodes.slots_led_by(3), 60, "another node leads a shard")
        observer, migrated = connect(nodes.nodes[0]), connect(nodes.nodes[0])
        use(migrated, 1)
        number = migrated.ask("CLIENT", "ID")
        # Some of these databases are led by other nodes, and every second one is on the other loop.
        readers = [connect(nodes.nodes[0]) for _ in range(16)]
        for database, reader in enumerate(readers):
            use(reader, database, 1)
        with paused(nodes, 2, 3):
            assert observer.ask("CLIENT", "UNBLOCK", number) == 0
            for reader in readers:
                reader.send("GET", "absent")
            # A leader's lease may still hold, and the node may find itself cut off before a request times out.
            failures = {next_reply(reader) for reader in readers} - {b"$-1\r\n", b"_\r\n"}
            assert failures and failures <= {b"-CLUSTERDOWN The cluster is down\r\n", b"closed"}
