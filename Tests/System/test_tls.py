#!/usr/bin/env python3
"""TLS for clients and for Martlet's own tools."""
import contextlib
import json
import os
import random
import re
import signal
import socket
import ssl
import subprocess
import time

import redis
from redis.cluster import RedisCluster

from certificates import RSA, Authority, openssl
from growing_clients import Checker
from harness import CALM, MARTLET, Closed, RawClient, Suite, admin, cluster, folder, redis_server, request, wait_until
from test_following import AT_ONCE, FOLLOWS, Import

suite = Suite("tls")

PONG = b"+PONG\r\n"
SETTINGS = 78
# In small letters redis-py would put the address in its place.
NAME = "Localhost"


def martlet(*words):
    return subprocess.run([MARTLET, *map(str, words)], capture_output=True, text=True, timeout=120, stdin=subprocess.DEVNULL)


def metric(node, name):
    return float(re.search(rf"^martlet_{name}\S* (\S+)$", admin(node, "/metrics")[1].decode(), re.MULTILINE)[1])


def status(node):
    return json.loads(admin(node, "/topology")[1])


def log(nodes, number=1):
    return next((nodes.path / f"node-{number}").glob("*log")).read_text()


def subject(authority, port):
    with authority.connect(port, authority) as client:
        return client.socket.getpeercert()["subject"][0][0][1]


def is_served(connect):
    try:
        with connect() as client:
            return client.run("PING") == PONG
    except (OSError, Closed):
        return False


def leaders(nodes, authority):
    """The hosts of the nodes that lead a shard, as the first one tells them."""
    with redis.Redis("localhost", nodes.nodes[0]["cluster_port"], ssl=True, protocol=2, **ssl_options(authority)) as client:
        ranges = client.execute_command("CLUSTER", "SLOTS")
    return [host.decode() for host, _ in {(leader[0], leader[1]) for _, _, leader, *_ in ranges}]


def ssl_options(authority):
    return {"ssl_ca_certs": str(authority.file), "ssl_certfile": f"{authority.path}/client.crt",
            "ssl_keyfile": f"{authority.path}/client.key", "ssl_check_hostname": True}


@suite.test
def clients(nodes, authority):
    """redis-cli --tls, rediss:// and RedisCluster with host names work"""
    node = nodes.nodes[0]
    for words in (["-p", node["plain_port"]], ["-c", "-p", node["cluster_port"]]):
        done = subprocess.run(["redis-cli", *authority.client_options(), *map(str, words), "SET", "a", "1"],
                              capture_output=True, text=True, timeout=60)
        assert done.stdout == "OK\n", done
    client = redis.Redis.from_url(f"rediss://localhost:{node['plain_port']}", **ssl_options(authority))
    assert client.get("a") == b"1" and client.client_info()["tls"] == "1"
    spread = RedisCluster(host=NAME, port=node["cluster_port"], ssl=True, **ssl_options(authority))
    assert [spread.incr(f"key{number}") for number in range(100)] == [1] * 100
    assert [one.host for one in spread.get_primaries()] == [NAME] * 3, spread.get_primaries()
    # The node may lead none of those keys, and a client that is moving between event loops is counted by neither.
    assert spread.ping(target_nodes=RedisCluster.PRIMARIES)
    wait_until(lambda: metric(node, "tls_clients") >= 2, 10, "both clients are counted")


@suite.test
def strangers(nodes, authority):
    """a client without TLS is told so; one without a certificate, or with a stranger's or an expired one, is refused and logged"""
    port = nodes.nodes[0]["plain_port"]
    with RawClient("127.0.0.1", port) as client:
        assert client.run("SET", "plain", 1).startswith(b"-ERR this server takes only connections with TLS") and client.is_closed()
    assert "it speaks no TLS" in wait_until(lambda: "TLS:" in log(nodes) and log(nodes), 10, "the log says it")
    other = Authority(authority.path.parent / "other")
    expired = Authority(authority.path.parent / "expired")
    for ending, file in zip(("crt", "key"), authority.issue("old", days=0), strict=True):
        (expired.path / f"client.{ending}").write_bytes(file.read_bytes())
    time.sleep(1.1)
    assert not any(is_served(lambda: authority.connect(port, own)) for own in (None, other, expired))
    wait_until(lambda: metric(nodes.nodes[0], "tls_failures_total") >= 4, 10, "they are counted")
    with authority.connect(port, authority) as client:
        assert client.run("EXISTS", "plain") == b":0\r\n"


@suite.test
def long_streams(nodes, authority):
    """long requests and replies, and a client that reads late, get through whole"""
    value = random.Random(1).randbytes(20_000_000)
    with authority.connect(nodes.nodes[1]["plain_port"], authority, timeout=120) as client:
        assert client.run("SET", "long", value) == b"+OK\r\n"
        client.send_raw(request(["GETRANGE", "long", 0, 99_999]) * 300)
        time.sleep(0.5)
        assert all(client.reply()[9:-2] == value[:100_000] for _ in range(300))
        assert client.run("GET", "long")[11:-2] == value
        client.send_raw(request(["DEL", "long"]) + request(["QUIT"]))
        assert client.reply() == b":1\r\n" and client.reply() == b"+OK\r\n"
        # It fails unless the server has said goodbye.
        client.socket.unwrap()


def converse(port, context, draw, change):
    """Sends the handshake and a request in random pieces, of which `change` may alter some; gives the reply, if any."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname="localhost")
    with socket.create_connection(("127.0.0.1", port), 0.05 if change else 30) as raw:
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        has_asked = False
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                if not has_asked:
                    session.write(request(["ECHO", "x" * 3000]))
                    has_asked = True
                return session.read(7)
            data = outgoing.read()
            while data:
                count = draw.choice([1, 2, 5, 100, 2000, 9000])
                raw.sendall(change(data[:count]) if change else data[:count])
                data = data[count:]
            incoming.write(raw.recv(1 << 16)) or incoming.write_eof()


@suite.test
def fuzzed(nodes, authority):
    """handshakes and records that are cut anywhere are served; altered ones end their connection, and nothing else"""
    port, draw = nodes.nodes[2]["plain_port"], random.Random(2)
    contexts = [authority.context(authority) for _ in range(2)]
    contexts[1].maximum_version = ssl.TLSVersion.TLSv1_2

    def change(piece):
        place = draw.randrange(len(piece))
        return piece if draw.random() < 0.8 else draw.choice([
            piece[:place] + bytes([piece[place] ^ 1 << draw.randrange(8)]) + piece[place + 1:], piece[:place], piece * 2])

    before = metric(nodes.nodes[2], "tls_failures_total")
    for number in range(240):
        if number % 3 == 0:
            assert converse(port, contexts[number % 2], draw, None) == b"$3000\r\n", number
            continue
        with contextlib.suppress(OSError):
            assert converse(port, contexts[number % 2], draw, change) in (b"$3000\r\n", b""), number
    assert metric(nodes.nodes[2], "tls_failures_total") > before + 20


@suite.test
def tools(nodes, authority):
    """backup, restore, bench, health, cluster and import speak it, and say what is wrong"""
    node, options = nodes.nodes[0], authority.client_options()
    listener, operators = f"localhost:{node['cluster_port']}", f"localhost:{node['admin_port']}"
    with folder() as path:
        for words in (["backup", "--out", path / "file", "--connect", listener], ["restore", path / "file", "--replace", "--connect", listener],
                      ["bench", "--cluster", listener, "--requests", 2000, "--warmup", 0, "--keys", 100, "--clients", 6],
                      ["health", "--connect", operators], ["cluster", "status", "--connect", operators]):
            done = martlet(*words, *options)
            assert done.returncode == 0, (words, done.stderr)
            for wrong, text in ((["--tls"], "(--cacert specifies"), ([*options, "--sni", "elsewhere"], "hostname mismatch (--sni"),
                                (["--cacert", path / "none"], "can't be read")):
                done = martlet(*[path / "second" if word == path / "file" and words[0] == "backup" else word for word in words], *wrong)
                assert done.returncode != 0 and text in done.stderr, (words, wrong, done.stderr)
        assert "only connections with TLS" in martlet("backup", "--out", path / "second", "--connect", listener).stderr
        assert "only connections with TLS" in martlet("restore", path / "file", "--connect", listener, "--user", "any").stderr
    assert re.search(r"required +89 days", martlet("cluster", "status", "--connect", operators).stdout)
    with redis_server(*AT_ONCE, *authority.redis_options(checks_clients=True), tls=True) as (port, _):
        with authority.connect(port, authority) as old:
            old.run("SET", "before", 1)
            source = [word.replace("--", "--source-", 1) for word in options[1:]]
            with Import(nodes, f"rediss://localhost:{port}", "--overwrite", "--sni", NAME, *options, *source) as running:
                running.hear(FOLLOWS)
                old.run("SET", "meanwhile", 2)
                running.cut_over()
    with authority.connect(node["plain_port"], authority) as client:
        assert client.run("MGET", "before", "meanwhile") == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n"


@suite.test
def renewed(nodes, authority):
    """a new certificate is used without a closed connection or an error; a wrong key and an expired one are not"""
    class Reconnecting:
        context = authority.context(authority)

        def execute_command(self, *words):
            with RawClient("127.0.0.1", nodes.nodes[0]["plain_port"], 30) as client:
                client.socket = self.context.wrap_socket(client.socket, server_hostname="localhost")
                reply = client.run(*words)
            return None if reply == b"$-1\r\n" else reply.split(b"\r\n")[-2].lstrip(b":")

    ports = [node["plain_port"] for node in nodes.nodes]
    checkers = [Checker("new", Reconnecting()), Checker("cluster", RedisCluster(
        host=NAME, port=nodes.nodes[0]["cluster_port"], ssl=True, **ssl_options(authority)))]
    staying = [authority.connect(port, authority) for port in ports]
    for checker in checkers:
        checker.start()

    def warned(text):
        wait_until(lambda: sum(text in warning for warning in status(nodes.nodes[0])["warnings"]) == 3, 15, f"all nodes say: {text}")

    (authority.path / "server.crt").write_bytes(authority.issue("next", days=10, key=RSA)[0].read_bytes())
    warned("is not the key of the first certificate")
    authority.issue("expired", days=0)
    authority.install("expired")
    warned("has expired on")
    assert [subject(authority, port) for port in ports] == ["server"] * 3
    authority.install("next")
    warned("expires within 10 days")
    assert [subject(authority, port) for port in ports] == ["next"] * 3
    assert metric(nodes.nodes[1], "tls_certificate_days") == 9 and len(status(nodes.nodes[0])["warnings"]) == 3
    assert 9 < (metric(nodes.nodes[1], "tls_certificate_expiry_timestamp_seconds") - time.time()) / 86400 <= 10
    wait_until(lambda: all(checker.done > 350 for checker in checkers), 30, "load")
    for checker in checkers:
        checker.finish()
        assert not checker.errors, checker.errors[:5]
    assert [client.run("PING") for client in staying] == [PONG] * 3


@suite.test
def modes(_, authority):
    """tls.mode goes from off over allowed to required by SIGHUP, and nobody is disconnected"""
    with cluster(1) as one:
        node, file = one.nodes[0], next((one.path / "node-1").glob("*.toml"))
        port, text = node["plain_port"], file.read_text()

        def go_to(mode, more=""):
            lines = "".join('{} = "{}"\n'.format(*line.removeprefix("tls.").split("=")) for line in authority.settings(mode))
            file.write_text(f"{text}\n[tls]\n{lines}{more}")
            os.kill(node["pid"], signal.SIGHUP)

        def served():
            return [is_served(lambda: RawClient("127.0.0.1", port)), is_served(lambda: authority.connect(port))]

        with RawClient("127.0.0.1", port) as old:
            assert old.run("PING") == PONG and served() == [True, False]
            go_to("allowed")
            wait_until(lambda: served() == [True, True], 10, "both are served")
            go_to("required", "protocol = 1\n")
            wait_until(lambda: "tls.protocols" in str(status(node)["warnings"]), 10, "the typo is reported")
            assert served() == [True, True]
            go_to("required")
            wait_until(lambda: served() == [False, True] and "tls." not in str(status(node)["warnings"]), 10, "only TLS is served")
            assert old.run("CONFIG", "GET", "tls-mode").endswith(b"required\r\n")
            assert b"no regular file" in old.run("CONFIG", "SET", "tls-cert-file", "/dev/null")


@suite.test
def wrong_files(_, authority):
    """serve --check names what is wrong with certificates, keys and options"""
    path = authority.path
    certificate, key = authority.issue("checked")
    openssl("pkey", "-in", key, "-out", path / "locked.key", "-aes256", "-passout", "pass:word")
    authority.issue("ended", days=0)
    time.sleep(1.1)
    for settings, text in (
            ({"key-file": authority.issue("rsa", key=RSA)[1]}, "is not the key of"), ({"key-file": path / "client.key"}, "is not the key of"),
            ({"key-file": certificate}, "has no whole private key"), ({"cert-file": key}, "has no certificate"),
            ({"cert-file": path / "none"}, "can't be read: no such file"), ({"key-file": path / "locked.key"}, "password is not given"),
            ({"key-file": path / "locked.key", "key-file-pass": "other"}, "password is another one"),
            ({"cert-file": path / "ended.crt", "key-file": path / "ended.key"}, "has expired on"),
            ({"auth-clients": "yes"}, "needs tls.ca-cert-file"), ({"protocols": "TLSv1.4"}, "expected versions"),
            ({"protocols": "TLSv1.1"}, "needs TLSv1.2"), ({"ciphers": "NOPE"}, "tls.ciphers"), ({"key-file": path / "locked.key", "key-file-pass": "word"}, None)):
        settings = {"mode": "allowed", "cert-file": certificate, "key-file": key, **settings}
        done = martlet("serve", "--check", *(f"--tls.{name}={value}" for name, value in settings.items()))
        assert done.returncode == (SETTINGS if text else 0) and (text or "") in done.stderr, (settings, done.stderr)
    assert "is not for" not in done.stderr
    certificate, key = authority.issue("named", names="DNS:localhost")
    done = martlet("serve", "--check", "--tls.mode=allowed", f"--tls.cert-file={certificate}", f"--tls.key-file={key}")
    assert done.returncode == 0 and "is not for 127.0.0.1" in done.stderr, done.stderr


def main():
    with folder() as path:
        authority = Authority(path / "authority")
        authority.issue("server", names="DNS:localhost")
        with cluster(3, [*CALM, *authority.settings(checks_clients=True), "node.loops=2"]) as nodes:
            # `local` advertises numbers.
            nodes.local("stop")
            for node in nodes.nodes:
                with next((nodes.path / f"node-{node['number']}").glob("*.toml")).open("a") as file:
                    file.write(f'\n[advertise]\ncluster = "{NAME}:{node["cluster_port"]}"\n')
            nodes.start()
            nodes.wait_ready()
            wait_until(lambda: leaders(nodes, authority) == [NAME] * 3, 120, "each node leads a shard, under its name")
            suite.check_all(nodes, authority)
    suite.end()


if __name__ == "__main__":
    main()
