"""`redis-cli --rdb` fetches a file from any node. MARTLET_SYNC_CLIENTS adds programs to the installed redis-cli."""
import contextlib
import os
import socket
import subprocess

import pytest
import redis

import harness
import proxies
from certificates import Authority
from harness import wait_until
from mixed_keys import FILL
from pipelines import leader_of
from released import LATER

# A proxy refuses to start with an unknown MARTLET_ variable.
CLIENTS = ["redis-cli", *os.environ.pop("MARTLET_SYNC_CLIENTS", "").split()]
LIBRARY = "#!lua name=billing\nredis.register_function('rate', function() return 7 end)"
HANDSHAKE = b"REPLCONF capa eof rdb-only 1\r\nSYNC\r\n"
# More than the socket buffers of both sides hold.
BULK_MEGABYTES = 12


def client_at(port):
    return redis.Redis("127.0.0.1", port, protocol=2, socket_timeout=60)


def raw(port):
    return harness.RawClient("127.0.0.1", port, 60)


def fill(client):
    for database in (15, 7, 0):
        client.select(database)
        client.eval(FILL, 0, database * 1000, database * 1000 + 100, LATER)
    client.set("large", bytes(range(256)) * 1200)
    client.function_load(LIBRARY)


def wait_for_feature_version(port):
    with raw(port) as client:
        wait_until(lambda: client.run("REPLCONF") == b"+OK\r\n", 30, "the node has its feature version")


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def nodes(authority):
    settings = (*harness.CALM, proxies.SECRET, "node.loops=2", harness.ROUND_ROBIN, "cluster.shards=3", "journal.segment-size=4mb",
                *authority.settings("allowed", checks_clients=True))
    with harness.cluster(3, settings) as nodes:
        with client_at(nodes.nodes[0]["plain_port"]) as client:
            fill(client)
        yield nodes


@pytest.fixture
def port(nodes):
    return nodes.nodes[0]["plain_port"]


@pytest.fixture
def admin(port):
    with client_at(port) as client:
        yield client


@pytest.fixture
def out(tmp_path):
    return tmp_path / "dump.rdb"


@pytest.fixture(scope="module")
def digest():
    with harness.redis_server("--enable-debug-command", "yes") as (port, _), client_at(port) as client:
        fill(client)
        return client.execute_command("DEBUG DIGEST")


def fetch(port, *words, program="redis-cli", status=0):
    done = subprocess.run([program, "-h", "127.0.0.1", "-p", str(port), *map(str, words)], capture_output=True, timeout=120)
    assert done.returncode == status, done.stderr
    return done.stderr.decode()


def digest_of(file):
    """Loads the file, which must have the library, and deletes it."""
    with harness.redis_server("--dir", str(file.parent), "--enable-debug-command", "yes") as (port, _), client_at(port) as client:
        wait_until(lambda: not client.info("persistence")["loading"], 30, "the file is loaded")
        file.unlink()
        assert client.fcall("rate", 0) == 7
        return client.execute_command("DEBUG DIGEST")


@pytest.mark.parametrize("program", CLIENTS)
def test_every_node_and_a_proxy_send_all_data(program, nodes, out, digest):
    with proxies.running(nodes, "proxy.timeout=60s") as proxy:
        wait_for_feature_version(proxy.port)
        for port in (*(node["plain_port"] for node in nodes.nodes), proxy.port):
            fetch(port, "--rdb", out, program=program)
            assert digest_of(out) == digest


@pytest.mark.parametrize("program", CLIENTS)
def test_functions_only(program, port, out):
    fetch(port, "--functions-rdb", out, program=program)
    assert digest_of(out) == b"0" * 40


@pytest.mark.parametrize("program", CLIENTS)
def test_tls_and_permissions(program, admin, port, authority, out, digest):
    words = (*authority.client_options(), "--user", "dumper", "--pass", "word", "-3", "--rdb", out)
    admin.execute_command(*"ACL SETUSER dumper reset on >word +replconf".split())
    admin.execute_command(*"ACL SETUSER default >other".split())
    try:
        assert "NOAUTH" in fetch(port, "--rdb", out, program=program, status=1)
        assert "NOPERM" in fetch(port, *words, program=program, status=1) and not out.exists()
        admin.execute_command(*"ACL SETUSER dumper +sync".split())
        fetch(port, *words, program=program)
        assert digest_of(out) == digest
    finally:
        admin.execute_command(*"ACL SETUSER default nopass".split())


def test_refusals_leave_the_connection_usable(nodes, port):
    with raw(port) as client:
        for line, text in (("SYNC", "no Redis replicas"), ("REPLCONF capa eof capa psync2", "+OK"), ("SYNC", "no Redis replicas"),
                           ("REPLCONF listening-port 1", "no Redis replicas"), ("REPLCONF rdb-only", "syntax"),
                           ("REPLCONF rdb-only 2", "0 to 1"), ("REPLCONF rdb-filter-only keys", "functions"),
                           ("REPLCONF rdb-only 1", "+OK"), ("PSYNC ? -1", "no Redis replicas"), ("BACKUP.SHARD 0", "cluster listener"),
                           ("MULTI", "+OK"), ("SYNC", "can't be queued"), ("RESET", "+RESET"), ("SYNC", "no Redis replicas")):
            assert text in client.run(*line.split()).decode(), line
    assert "standalone port" in fetch(nodes.nodes[0]["cluster_port"], "--rdb", "-", status=1)


def test_format_follows_the_configured_version_and_losses_are_logged(nodes, admin, port, out):
    fetch(port, "--rdb", out)
    assert admin.info()["redis_version"] == "7.4.0" and out.read_bytes().startswith(b"REDIS0010")
    admin.execute_command(*f"HSETEX timed PXAT {LATER} FIELDS 1 f v".split())
    for version, header in (("7.4.0", b"REDIS0012"), ("8.10.0", b"REDIS0014"), ("9.0.0", b"REDIS0014"), ("7.0.15", b"REDIS0010")):
        admin.config_set("redis-version", version)
        fetch(port, "--rdb", out)
        assert out.read_bytes().startswith(header)
    admin.delete("timed")
    wait_until(lambda: log_of(nodes).count("1 key: hash field TTLs are dropped") == 1, 10, "the loss is logged")


def log_of(nodes):
    return (nodes.path / "node-1/node.log").read_text()


@contextlib.contextmanager
def stalled_transfer(port):
    """Yields the client's ID, and a function that reads the rest and tells whether it ends with the marker."""
    with socket.socket() as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        connection.settimeout(120)
        connection.connect(("127.0.0.1", port))
        connection.sendall(b"CLIENT ID\r\n" + HANDSHAKE)
        with connection.makefile("rb") as stream:
            lines = (line.strip() for line in stream if line != b"\n")
            number, _, header = next(lines), next(lines), next(lines)
            assert header.startswith(b"$EOF:"), header
            yield int(number[1:]), lambda: stream.read().endswith(header[5:])


def test_stalled_and_interrupted_transfers(nodes, admin, port, out):
    for number in range(BULK_MEGABYTES):
        admin.setrange(f"bulk:{number}", 1 << 20, "x")
    with stalled_transfer(port) as (_, is_complete), stalled_transfer(port) as (victim, is_victim_complete):
        with stalled_transfer(port), stalled_transfer(port):
            assert "already sending 4" in fetch(port, "--rdb", out, status=1) and not out.exists()
        assert admin.client_kill_filter(_id=victim) == 1
        assert is_complete() and not is_victim_complete()
    wait_until(lambda: log_of(nodes).count("failed: the client has disconnected") == 2, 10, "abandoned transfers end")
    admin.delete(*admin.keys("bulk:*"))


def test_lost_leader_fails_the_transfer_and_the_next_succeeds(nodes, out, digest):
    leader = leader_of(nodes)
    port = nodes.nodes[leader % 3]["plain_port"]
    with client_at(port) as client:
        for number in range(BULK_MEGABYTES):
            client.setrange(f"bulk:{number}", 1 << 20, "x")
        with stalled_transfer(port) as (_, is_complete):
            nodes.kill(leader)
            assert not is_complete()
    with raw(port) as client:
        keys = [f"bulk:{number}" for number in range(BULK_MEGABYTES)]
        wait_until(lambda: client.run("DEL", *keys).startswith(b":"), 60, "the shard has a leader")
    fetch(port, "--rdb", out)
    assert digest_of(out) == digest
