"""A busy proxy or node sends its clients' reads of spread keys in shared batches."""
import concurrent.futures
import contextlib
import subprocess

import harness
import proxies
import pytest
from harness import request
from pipelines import Connection, get
from released_programs import LAST_RELEASE, program_of
from test_replica_reads import DELEGATED, SETTINGS, Readers, repeat_until_counted

POOLED = "martlet_pooled_reads"


def spread(nodes, *words):
    subprocess.run([harness.MARTLET, "spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", *words], check=True, timeout=300)


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*SETTINGS, "cluster.shards=6", "node.loops=2")) as started:
        started.hold_leaders()
        spread(started, "--add", "c:")
        yield started


@pytest.fixture(scope="module")
def proxy(nodes):
    with proxies.running(nodes, "proxy.timeout=60s") as started:
        yield started


@pytest.mark.parametrize("entry", ["proxy", "node"])
def test_each_client_gets_the_replies_that_it_would_get_alone(nodes, proxy, entry):
    port = proxy.port if entry == "proxy" else nodes.nodes[1]["plain_port"]
    setups = [["PING"], ["HELLO", 3], ["AUTH", "narrow", "any"], ["CLIENT", "NO-TOUCH", "ON"]]
    unusual = [["GET", "c:theirs"]] * 4 + [["GET", "home"], ["GET"], ["ECHO", "x"], ["HGETALL", "c:my:hash"], ["GET", "c:my:long"]]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(harness.RawClient("127.0.0.1", port, 60)) for _ in range(50)]
        clients[0].run("ACL", "SETUSER", "narrow", "on", "nopass", "~c:my:*", "+@all")
        clients[0].run("MSET", "home", "h", "c:theirs", "t", "c:my:long", "x" * 300_000, *(word for n in range(70) for word in (f"c:my:{n}", n)))
        clients[0].run("HSET", "c:my:hash", "field", "value")
        plans = []
        for number, client in enumerate(clients):
            assert not client.run(*setups[number % 4]).startswith(b"-")
            reads = [["GET", f"c:my:{name}"] for name in (*range(number, number + 14), "none", "hash")]
            reads[8:8] = unusual[49 - number:50 - number]
            plans.append((client, b"".join(map(request, reads)), [client.run(*words) for words in reads]))

        def step():
            for client, pipeline, _ in plans:
                client.send_raw(pipeline)
            for client, _, expected in plans:
                assert [client.reply() for _ in expected] == expected
        repeat_until_counted(step, [port], POOLED, 15_000)
        clients[0].run("ACL", "DELUSER", "narrow")


def test_no_stale_read_during_loans_moves_and_failures(nodes, proxy):
    keys = [b"m:%d" % number for number in range(16)]
    reads = b"".join(map(get, keys))
    increment = [request(["MULTI"]), *(request(["INCR", key]) for key in keys), request(["EXEC"])]
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
        writer, *clients = (stack.enter_context(Connection(proxy.port)) for _ in range(51))

        def step():
            # Its reply precedes the return of the keys to their owners.
            value = writer.pipeline(increment)[-1][0]
            for _ in range(3):
                for client in clients:
                    client.socket.sendall(reads)
                assert {client.reply() for client in clients for _ in keys} == {b"%d" % value}

        def run_during(action, *arguments):
            done = pool.submit(action, *arguments)
            while not done.done():
                step()
            done.result()

        run_during(spread, nodes, "--add", "m:")
        for fail, recover, victim in ((nodes.pause, nodes.resume, 2), (nodes.kill, nodes.restart, 3)):
            repeat_until_counted(step, [proxy.port], POOLED)
            run_during(fail, victim)
            step()
            run_during(recover, victim)
            nodes.wait_ready()
        run_during(spread, nodes, "--remove", "m:")


def read_through_a_proxy(nodes):
    keys = [b"c:%d" % number for number in range(16)]
    with proxies.running(nodes, "proxy.timeout=60s") as proxy, Readers(proxy.port) as readers:
        readers.clients[0].pipeline([request(["SET", key, key]) for key in keys])

        def step():
            readers.step()
            for client in readers.clients:
                client.socket.sendall(b"".join(map(get, keys)))
            for client in readers.clients:
                assert [client.reply() for _ in keys] == keys
        repeat_until_counted(step, [proxy.port], POOLED, 15_000)
        repeat_until_counted(step, [proxy.port], DELEGATED)


def test_a_proxy_and_nodes_of_different_releases(monkeypatch):
    try:
        old, new = program_of(LAST_RELEASE), harness.MARTLET
    except harness.Skip as reason:
        pytest.skip(str(reason))
    monkeypatch.setattr(harness, "MARTLET", old)
    with harness.cluster(3, (*SETTINGS, "cluster.shards=3")) as mixed:
        spread(mixed, "--add", "c:")
        monkeypatch.setattr(harness, "MARTLET", new)
        read_through_a_proxy(mixed)
        with Connection(mixed.nodes[0]["plain_port"]) as client:
            client.run("CONFIG", "SET", "hold-level", "yes")
        for number in (1, 2, 3):
            mixed.restart(number)
            mixed.wait_ready()
        monkeypatch.setattr(harness, "MARTLET", old)
        read_through_a_proxy(mixed)
