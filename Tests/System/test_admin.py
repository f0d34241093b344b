#!/usr/bin/env python3
"""The admin listener of a running node: what it takes, from whom, and that nobody can use it up."""
import contextlib
import http.client
import json
import os
import pathlib
import re
import resource
import select
import signal
import socket
import subprocess

from harness import MARTLET, RawClient, Suite, admin, end_process, folder, free_base_port, wait_until
from test_serve import ports, serve

suite = Suite("admin")

# More than any limit, and than what sockets hold of what a node has not read.
LONGEST = 64 << 20


@contextlib.contextmanager
def node(*words):
    """A node of its own; yields (process, admin port, its log)."""
    with folder() as path:
        base = free_base_port()
        with serve(path, *ports(base), *words, base=base) as process:
            yield process, base + 80, path / "serve.log"


def ask(port, method, path, body=None, **fields):
    """(status, JSON) of a request with just these fields; `Host` is the listener's address unless given."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    with contextlib.closing(connection):
        connection.putrequest(method, path, skip_host=True, skip_accept_encoding=True)
        for name, value in ({"Host": f"127.0.0.1:{port}"} | fields).items():
            if value is not None:
                connection.putheader(name.replace("_", "-"), value)
        if body is not None:
            connection.putheader("Content-Length", str(len(body)))
        connection.endheaders(body)
        answer = connection.getresponse()
        text = answer.read()
        is_json = answer.headers["Content-Type"] == "application/json"
        return answer.status, json.loads(text) if is_json else text


def is_alive(port):
    return admin({"admin_port": port}, "/livez")[0] == 200


def wait_logged(log, text):
    """Log lines are written a moment behind what they tell of."""
    wait_until(lambda: text in log.read_text(), 10, f"the log has {text!r}")


def largest_memory(process):
    """The most bytes of memory that a process has had."""
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s+(\d+) kB", status)[1]) << 10


def pour(port, begin, more):
    """Sends `begin` and then `more` without end, as a client that also listens.

    Gives the answer, or what there is of it when the node has taken all of LONGEST.
    """
    answer = b""
    with socket.create_connection(("127.0.0.1", port), 10) as client:
        client.setblocking(False)
        left, sent = begin, 0
        while sent < LONGEST:
            readable, writable, _ = select.select([client], [client], [], 10)
            assert readable or writable, f"the node neither reads nor answers after {sent} bytes"
            with contextlib.suppress(BlockingIOError):
                if readable:
                    data = client.recv(1 << 16)
                    if not data:
                        break
                    answer += data
                elif not answer:
                    count = client.send(left)
                    sent, left = sent + count, left[count:] or more
                else:
                    select.select([client], [], [], 10)
    return answer


ENDLESS = {
    "path": (b"GET /", b"x" * 65536, 431),
    "line": (b"GET /livez HTTP/1.1\r\nX: ", b"x" * 65536, 431),
    "fields": (b"GET /livez HTTP/1.1\r\n", b"X: y\r\n" * 10000, 431),
    "body": (b"POST /departures HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
             b"Content-Length: 10000000000\r\n\r\n", b"x" * 65536, 413),
    "chunks": (b"POST /departures HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
               b"Transfer-Encoding: chunked\r\n\r\n", b"10000\r\n" + b"x" * 65536 + b"\r\n", 411),
}


@suite.test_each(*ENDLESS)
def endless(part):
    """of an endless request the node keeps next to nothing, and says what is wrong"""
    begin, more, expected = ENDLESS[part]
    with node() as (process, port, log):
        assert is_alive(port)
        before = largest_memory(process)
        answer = pour(port, begin, more)
        grown = largest_memory(process) - before
        assert grown < 8 << 20, f"{grown >> 20} MiB more memory"
        head, _, body = answer.partition(b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 %d " % expected), answer[:200]
        assert json.loads(body)["error"]
        assert is_alive(port)
        wait_logged(log, f"status {expected}: ")


@suite.test
def silent_connections():
    """thousands of silent connections keep out nobody, and are closed"""
    with node() as (process, port, log):
        descriptors = pathlib.Path(f"/proc/{process.pid}/fd")
        before = len(os.listdir(descriptors))
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        with contextlib.ExitStack() as open_ones:
            open_ones.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
            for number in range(min(3000, hard - 100)):
                last = open_ones.enter_context(RawClient("127.0.0.1", port))
                if number % 100 == 99:
                    assert is_alive(port), f"no answer beside {number + 1} silent connections"
            held = len(os.listdir(descriptors)) - before
            assert held <= 100, f"the node holds {held} connections"
            assert last.is_closed(20), "a silent connection stays open"
        wait_logged(log, "connections are open")


@suite.test
def request_before_silence():
    """a request is answered though many silent connections are accepted behind it, before it is read"""
    with node() as (process, port, _log), contextlib.ExitStack() as open_ones:
        process.send_signal(signal.SIGSTOP)
        client = open_ones.enter_context(RawClient("127.0.0.1", port))
        client.send_raw(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n")
        for _ in range(200):
            open_ones.enter_context(RawClient("127.0.0.1", port))
        process.send_signal(signal.SIGCONT)
        assert client._line(0) and client.buffer.startswith(b"HTTP/1.1 200 "), client.buffer


@suite.test
def slow_request():
    """a request that never ends is told so, and closed"""
    with node() as (_, port, _log), RawClient("127.0.0.1", port, 20) as client:
        client.send_raw(b"GET /livez HTTP/1.1\r\nHost: a\r\n")
        assert client._line(0) and client.buffer.startswith(b"HTTP/1.1 408 "), client.buffer
        assert client.is_closed()


@suite.test
def half_closed():
    """a client that closes its end behind the request is answered, as `nc` in a probe does"""
    with node() as (_, port, _log), RawClient("127.0.0.1", port) as client:
        client.send_raw(b"GET /livez HTTP/1.0\r\n\r\n")
        client.socket.shutdown(socket.SHUT_WR)
        assert client._line(0) and client.buffer.startswith(b"HTTP/1.1 200 "), client.buffer


@suite.test
def web_pages():
    """a web page that an operator visits can neither change the cluster nor read its topology"""
    body = b'{"node": "0000000000000001"}'
    kind = {"Content_Type": "application/json"}
    with node("--advertise.admin", "node1.example.org:7080") as (_, port, log):
        def depart(**fields):
            return ask(port, "POST", "/departures", body, **fields)

        # The node was asked, and has no such node to forget.
        known = depart(**kind)
        assert known[0] == 409, known
        for host in (f"localhost:{port}", "[::1]", "node1.example.org:9999", "10.1.2.3"):
            assert depart(Host=host, **kind) == known, host
        for wrong, expected, named in (
                ({"Content_Type": "text/plain"}, 415, "text/plain"),
                ({}, 415, "application/json"),
                (kind | {"Origin": "http://evil.example"}, 403, "evil.example"),
                (kind | {"Origin": "null"}, 403, "null"),
                (kind | {"Host": "evil.example:7080", "Origin": "http://evil.example:7080"}, 403,
                 "evil.example"),
                (kind | {"Host": None}, 403, "Host")):
            status, answer = depart(**wrong)
            assert status == expected and named in answer["error"], f"{wrong}: {status} {answer}"
        wait_logged(log, '"POST /departures" from 127.0.0.1')

        assert ask(port, "GET", "/topology", Host="evil.example")[0] == 403
        assert ask(port, "GET", "/topology", Host="node1.example.org")[0] == 200
        wait_until(lambda: ask(port, "GET", "/readyz", Host="localhost")[0] == 200, 10, "it is ready")
        for path in ("/livez", "/readyz", "/metrics"):
            for host in ("any.example:80", None):
                assert ask(port, "GET", path, Host=host)[0] == 200, f"{path} as {host}"


@suite.test
def metrics_listener():
    """the metrics listener tells how the node is, and can change nothing"""
    with folder() as path:
        base = free_base_port()
        port = base + 82
        with serve(path, *ports(base), "--listen.metrics", f"127.0.0.1:{port}", "--node.name", "db-1",
                   base=base):
            wait_until(lambda: ask(port, "GET", "/readyz", Host="any")[0] == 200, 10, "it is ready")
            assert ask(port, "GET", "/livez", Host="any")[0] == 200
            status, page = ask(port, "GET", "/metrics", Host="any")
            assert status == 200 and b'martlet_ready{instance="db-1"} 1\n' in page, page[-500:]
            assert ask(port, "GET", "/topology")[0] == 404
            assert ask(port, "POST", "/departures", b"{}", Content_Type="application/json")[0] == 404
            with RawClient("127.0.0.1", base) as client:
                assert b"\r\nmartlet_node_name:db-1\r\n" in client.run("INFO", "server")
            wait_logged(path / "serve.log", " (db-1) is ready: cluster")


@suite.test
def unknown_host():
    """a host name that leads nowhere is named in the log, /readyz and cluster status"""
    with folder() as path:
        base = free_base_port()
        with open(path / "serve.log", "ab") as log:
            process = subprocess.Popen(
                [str(MARTLET), "serve", *ports(base), "--cluster.secret", "0123456789abcdef",
                 "--cluster.seeds", f"127.0.0.1:{base + 10000},db-2.invalid:17000",
                 "--advertise.cluster", "db-1.invalid:7000"], cwd=path, stdout=log, stderr=log)
        try:
            def warnings():
                status, body = admin({"admin_port": base + 80}, "/readyz")
                return status == 503 and len(found := json.loads(body)["warnings"]) == 2 and found

            found = wait_until(warnings, 30, "/readyz names both hosts")
            assert found[0].startswith("cluster.seeds has db-2.invalid:17000: "), found
            assert found[1].startswith("advertise.cluster has db-1.invalid:7000: "), found
            done = subprocess.run(
                [str(MARTLET), "cluster", "status", "--connect", f"127.0.0.1:{base + 80}"],
                capture_output=True, text=True, timeout=30)
            for text in found:
                wait_logged(path / "serve.log", text)
                assert f"WARNING: {text}" in done.stdout, done
        finally:
            end_process(process)


@suite.test
def our_client():
    """`martlet cluster` asks by address and by name, and tells why a request is refused"""
    with node() as (_, port, _log):
        for host in ("127.0.0.1", "localhost"):
            done = subprocess.run(
                [str(MARTLET), "cluster", "status", "--json", "--connect", f"{host}:{port}"],
                capture_output=True, text=True, timeout=30)
            assert done.returncode == 0, done.stderr
            own = json.loads(done.stdout)["node"]
            done = subprocess.run(
                [str(MARTLET), "cluster", "forget", own, "--connect", f"{host}:{port}"],
                capture_output=True, text=True, timeout=30)
            assert done.returncode == 69 and own in done.stderr, done.stderr


if __name__ == "__main__":
    suite.check_all()
    suite.end()
