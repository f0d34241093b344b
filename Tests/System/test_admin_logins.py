"""The admin port needs credentials wherever the client ports do, and a starting node trusts no outdated user."""
import base64
import contextlib
import http.client
import http.server
import json
import os
import re
import socket
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import harness
import pytest
from harness import RawClient, wait_until

PASSWORD = "the: pässword"
DEFAULT = f"default:{PASSWORD}"
OPEN_PATHS = {"/livez", "/readyz", "/metrics"}
OK = b"+OK\r\n"
NODE_USER, OTHER_USER = 60001, 60002
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can run programs as other users")


def ask(port: int, path: str, login: str | None = None, method: str = "GET", **headers: str) -> tuple[int, bytes, http.client.HTTPMessage]:
    """A POST has a body that no route accepts, so an admitted one is answered with 400."""
    if login is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request(method, path, "[]" if method == "POST" else None, {"Content-Type": "application/json"} | headers)
        answer = connection.getresponse()
        return answer.status, answer.read(), answer.headers


def rights(port: int, login: str | None = None) -> tuple[int, int]:
    """The statuses of a read and of a change."""
    return ask(port, "/topology", login)[0], ask(port, "/removals", login, "POST")[0]


def closed_routes(port: int) -> list[tuple[str, str]]:
    """Every method and path that the node itself lists, except the probes and metrics."""
    paths = set(re.findall(r"/\w*", json.loads(ask(port, "/nothing")[1])["error"]))
    assert paths > OPEN_PATHS | {"/", "/inventory", "/recoveries"}
    return [(method, path) for path in sorted(paths - OPEN_PATHS) for method in ask(port, path, method="PUT")[2]["Allow"].split(", ")]


def start(*words: str, uid: int | None = None, password: str | None = None) -> subprocess.Popen[str]:
    """Runs the program through a descriptor, because another user may not reach its directory."""
    environment = {name: value for name, value in os.environ.items() if name != "REDISCLI_AUTH"}
    with harness.MARTLET.open("rb") as program:
        return subprocess.Popen(
            ["martlet", *words], executable=f"/proc/self/fd/{program.fileno()}", pass_fds=[program.fileno()], user=uid, cwd="/",
            env=environment | ({"REDISCLI_AUTH": password} if password else {}), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def martlet(*words: str, uid: int | None = None, password: str | None = None) -> tuple[int, str]:
    with start(*words, uid=uid, password=password) as process:
        output = process.communicate(timeout=120)[0]
        return process.returncode, output


@contextlib.contextmanager
def serve(*flags: str, uid: int | None = None, host: str = "127.0.0.1", ready: bool = True) -> Iterator[tuple[int, int]]:
    """Yields the admin port and the standalone port of a new node."""
    base = harness.free_base_port()
    with harness.folder() as path:
        if uid is not None:
            os.chown(path, uid, uid)
        with start("serve", f"--node.data-dir={path}/data", f"--log.file={path}/log", "--cluster.shards=1", "--journal.segment-size=1mb",
                   f"--listen.cluster=127.0.0.1:{base}", f"--listen.plain=127.0.0.1:{base + 40}", f"--listen.admin={host}:{base + 80}",
                   f"--listen.peer=127.0.0.1:{base + 10000}", *flags, uid=uid) as process:
            try:
                wait_until(lambda: harness.admin({"admin_port": base + 80}, "/readyz")[0] == (200 if ready else 503), 20, "the node answers")
                yield base + 80, base + 40
            finally:
                harness.end_process(process)


@contextlib.contextmanager
def logged_in(port: int) -> Iterator[RawClient]:
    with RawClient("127.0.0.1", port, 30) as client:
        assert client.run("AUTH", PASSWORD) == OK
        yield client


def change(client: RawClient, *words: str) -> None:
    """A new cluster accepts users only once it has raised its feature version."""
    wait_until(lambda: client.run(*words) == OK, 20, lambda: f"{words}: {client.run(*words)!r}")


@pytest.fixture(scope="module")
def node() -> Iterator[tuple[int, int]]:
    with serve(f"--security.password={PASSWORD}") as ports:
        with logged_in(ports[1]) as client:
            change(client, "ACL", "SETUSER", "reader", "on", ">r", "+info")
        yield ports


def test_every_route_but_the_probes_needs_a_login(node):
    port = node[0]
    for method, path in closed_routes(port):
        for login in (None, "default:", "default:wrong", "reader:" + PASSWORD, "nobody:r", PASSWORD.replace(":", "")):
            status, _, headers = ask(port, path, login, method)
            assert status == 401 and headers["WWW-Authenticate"].startswith("Basic "), (method, path, login)
        assert ask(port, f"/{path}/?/livez", None, method)[0] == 401
        assert ask(port, path, "reader:r", method)[0] == (403 if method == "POST" else 200), (method, path)
        assert ask(port, path, DEFAULT, method)[0] == (400 if method == "POST" else 200), (method, path)
    assert [ask(port, path, login)[0] for path in OPEN_PATHS for login in (None, "default:wrong")] == [200] * 6
    assert rights(port, f":{PASSWORD}") == (200, 400)


@pytest.mark.parametrize("header", ["", "Basic", "Basic ???", "Basic Og==", "Bearer " + base64.b64encode(DEFAULT.encode()).decode()])
def test_malformed_credentials_are_refused(node, header):
    assert ask(node[0], "/topology", Authorization=header)[0] == 401


def test_a_login_does_not_admit_other_sites(node):
    for headers in ({"Origin": "http://other.example"}, {"Host": "other.example"}):
        for method, path in closed_routes(node[0]):
            assert ask(node[0], path, DEFAULT, method, **headers)[0] == 403, (method, path, headers)


@pytest.mark.parametrize("rules, expected", [
    ("+@all ~*", (200, 400)), ("+info +@admin", (200, 400)), ("+@admin", (403, 400)), ("+@all -@admin", (200, 403)),
    ("+@all -@dangerous +info", (200, 403)), ("+info +config +acl", (200, 403)), ("+info|server", (403, 403)), ("+@read ~*", (403, 403)),
    ("+@all off", (401, 401)),
])
def test_reads_need_info_and_changes_need_admin(node, rules, expected):
    with logged_in(node[1]) as client:
        change(client, "ACL", "SETUSER", "app", "reset", "on", ">a", *rules.split())
        assert rights(node[0], "app:a") == expected
        assert client.run("ACL", "DELUSER", "app") == b":1\r\n"
        assert rights(node[0], "app:a") == (401, 401)


def test_denials_appear_in_the_acl_log(node):
    with logged_in(node[1]) as client:
        assert client.run("ACL", "LOG", "RESET") == OK
        rights(node[0])
        assert client.run("ACL", "LOG") == b"*0\r\n"
        ask(node[0], "/topology", "guest:secret-guess")
        ask(node[0], "/removals", "reader:r", "POST")
        log = client.run("ACL", "LOG")
    assert re.search(rb"command.*@admin.*reader.*name=admin-port.*auth.*AUTH.*guest.*addr=127\.0\.0\.1:", log, re.DOTALL), log
    assert b"secret-guess" not in log


def test_the_port_follows_requirepass():
    with serve() as (port, plain), RawClient("127.0.0.1", plain) as client:
        wait_until(lambda: rights(port) == (200, 400), 10, "a node without a password is open")
        for password, former in (("first", "none"), ("second", "first")):
            change(client, "CONFIG", "SET", "requirepass", password)
            assert [rights(port, login) for login in (None, f"default:{former}", f"default:{password}")] == [(401, 401)] * 2 + [(200, 400)]
        change(client, "CONFIG", "SET", "requirepass", "")
        assert rights(port) == (200, 400)
        change(client, "ACL", "SETUSER", "default", "-@admin")
        assert rights(port) == (200, 401)
        assert "is the last one" in martlet("cluster", "forget", json.loads(ask(port, "/topology")[1])["node"], f"--connect=127.0.0.1:{port}")[1]


def test_a_node_without_a_cluster_needs_its_password():
    with serve(f"--security.password={PASSWORD}", "--cluster.bootstrap=manual", ready=False) as (port, _):
        assert [rights(port, login) for login in (None, "default:wrong", DEFAULT)] == [(401, 401), (401, 401), (200, 400)]
        status, output = martlet("cluster", "init", f"--connect=127.0.0.1:{port}", "--user=default", password="wrong")
        assert status == 64 and "invalid username-password pair" in output, output
        assert martlet("cluster", "init", f"--connect=127.0.0.1:{port}")[0] == 0


def test_declared_users_protect_a_node_before_they_are_applied():
    with serve("--cluster.bootstrap=manual", "--user", "default", "on", ">d", "+@all", "~*", ready=False) as (port, _):
        assert rights(port) == (503, 503)
        assert martlet("cluster", "init", f"--connect=127.0.0.1:{port}")[0] == 0
        wait_until(lambda: rights(port, "default:d") == (200, 400), 20, "the user is applied")
        assert rights(port) == (401, 401)


def test_the_probes_name_no_key():
    with serve(f"--security.password={PASSWORD}", "--limits.max-memory=8mb") as (port, plain), logged_in(plain) as client:
        def is_named() -> bool:
            for _ in range(20):
                client.run("RPUSH", "mail:ann", *["x" * 1000] * 50)
            return b"queue 'mail:ann'" in ask(port, "/topology", DEFAULT)[1]

        wait_until(is_named, 30, "the status names the queue")
        pages = b"".join(ask(port, path)[1] for path in OPEN_PATHS - {"/metrics"})
        assert b"see martlet cluster status" in pages
        assert b"mail:ann" not in pages


def test_an_address_beyond_loopback_needs_a_password():
    check = ("serve", "--check", "--listen.admin=0.0.0.0:7080", "--node.data-dir=/nonexistent")
    status, output = martlet(*check)
    assert status == 78 and "listen.admin" in output and "without a password" in output, output
    assert [martlet(*check, flag)[0] for flag in ("--insecure", "--security.password=p")] == [0, 0]


def test_commands_log_in_as_the_given_user(node, tmp_path: Path):
    connect = f"--connect=127.0.0.1:{node[0]}"
    (tmp_path / "password").write_text("r\n")
    assert martlet("cluster", "status", connect, "--user=reader", f"--password-file={tmp_path}/password")[0] == 0
    status, output = martlet("cluster", "prefixes", connect, "--user=reader", password="r")
    assert status == 64 and "+@admin" in output, output


@needs_root
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
def test_only_root_and_the_nodes_user_need_no_password(host):
    with serve(f"--security.password={PASSWORD}", uid=NODE_USER, host=host) as (port, _):
        status = ("cluster", "status", f"--connect=localhost:{port}")
        for uid in (0, NODE_USER):
            assert [martlet(*status, uid=uid, password=password)[0] for password in (None, "of another server")] == [0, 0]
        code, output = martlet(*status, uid=OTHER_USER)
        assert code == 64 and "REDISCLI_AUTH" in output, output
        assert [martlet(*status, uid=OTHER_USER, password=password)[0] for password in ("wrong", PASSWORD)] == [64, 0]
        assert martlet("health", status[2], uid=OTHER_USER)[0] == 0

        # The command doesn't try the socket as another user, but the node must not rely on that.
        name = harness.operator_socket(port, ask(port, "/topology")[1])
        with acting_as(OTHER_USER), socket.socket(socket.AF_UNIX) as local:
            local.connect(name)
            local.sendall(b"GET /topology HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert local.recv(100).startswith(b"HTTP/1.1 401 ")


@contextlib.contextmanager
def acting_as(uid: int) -> Iterator[None]:
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


@contextlib.contextmanager
def mock_listener(status: int, body: bytes) -> Iterator[tuple[int, list[str | None]]]:
    """Yields its port and the Authorization header of each request."""
    received: list[str | None] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            received.append(self.headers["Authorization"])
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port, received
        server.shutdown()


@pytest.mark.parametrize("is_node", [True, False], ids=["a node of 0.5.0", "another web server"])
def test_the_password_goes_only_to_a_node_that_demands_it(node, is_node):
    answer = (200, ask(node[0], "/topology", DEFAULT)[1]) if is_node else (401, b"<h1>Unauthorized</h1>")
    with mock_listener(*answer) as (port, received):
        assert (martlet("cluster", "status", f"--connect=127.0.0.1:{port}", password=PASSWORD)[0] == 0) == is_node
    assert set(received) == {None}


def test_another_port_cannot_refer_a_command_to_the_node(node):
    with mock_listener(401, ask(node[0], "/topology")[1]) as (port, _):
        assert martlet("cluster", "status", f"--connect=127.0.0.1:{port}")[0] == 64


@needs_root
def test_a_command_sends_nothing_to_a_socket_of_another_user(node):
    """Behind a tunnel, the socket's name is free on the command's machine."""
    challenge = ask(node[0], "/topology")[1]
    with mock_listener(401, challenge) as (port, _), socket.socket(socket.AF_UNIX) as local:
        with acting_as(OTHER_USER):
            local.bind(harness.operator_socket(port, challenge))
            local.listen()
        assert martlet("cluster", "status", f"--connect=127.0.0.1:{port}")[0] == 64
        local.settimeout(5)
        with local.accept()[0] as connection:
            assert connection.recv(100) == b""


def test_a_node_that_restarts_without_a_quorum_trusts_no_outdated_user():
    with harness.cluster(3, [f"security.password={PASSWORD}", "cluster.shards=1"]) as nodes:
        port, plain = nodes.nodes[0]["admin_port"], nodes.nodes[0]["plain_port"]

        def auth(*words: str) -> bytes:
            with RawClient("127.0.0.1", plain, 30) as client:
                return client.run("AUTH", *words)

        with logged_in(nodes.nodes[1]["plain_port"]) as client:
            change(client, "ACL", "SETUSER", "app", "on", ">old", "+@all")
            wait_until(lambda: rights(port, "app:old") == (200, 400), 10, "the user reaches every node")
            nodes.kill(1)
            change(client, "ACL", "SETUSER", "app", "resetpass", ">new")
        nodes.kill(2)
        nodes.kill(3)
        nodes.restart(1)
        wait_until(lambda: not harness.can_bind(plain), 10, "the node listens")
        assert auth("app", "old").startswith(b"-LOADING") and auth(PASSWORD).startswith(b"-LOADING")
        assert [rights(port, login) for login in ("app:old", None, DEFAULT)] == [(503, 503), (401, 401), (200, 400)]
        assert json.loads(martlet("cluster", "status", "--json", f"--connect=127.0.0.1:{port}")[1])["node"] == nodes.nodes[0]["id"]

        nodes.restart(2)
        nodes.restart(3)
        wait_until(lambda: auth("app", "new") == OK, 30, "the node has the current users")
        assert auth("app", "old").startswith(b"-WRONGPASS")
        assert [rights(port, login) for login in ("app:old", "app:new")] == [(401, 401), (200, 400)]


def test_a_node_that_missed_a_new_password_refuses_the_old_one():
    with harness.cluster(3, [f"security.password={PASSWORD}", "cluster.shards=1"]) as nodes:
        nodes.kill(1)
        with logged_in(nodes.nodes[1]["plain_port"]) as client:
            change(client, "CONFIG", "SET", "requirepass", "new")
        nodes.kill(2)
        nodes.kill(3)
        nodes.restart(1)
        wait_until(lambda: not harness.can_bind(nodes.nodes[0]["cluster_port"]), 10, "the node listens")
        with nodes.connect(1, 30) as client:
            assert client.run("AUTH", PASSWORD).startswith(b"-LOADING")
