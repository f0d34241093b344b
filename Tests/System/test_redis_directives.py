"""Directives and commands that stock configurations, start scripts and service units of Redis rely on."""
import contextlib
import ctypes
import json
import os
import platform
import signal
import socket
import struct
import subprocess
import threading
from pathlib import Path

import pytest
import redis

import harness
from harness import wait_until
from test_redis_server import IMAGE, SMALL, connect, first_client, listeners, own_listeners, port, run, run_redis, running, working_directory  # noqa: F401

# ruff: noqa: F811

# Some defaults of Redis 8.8 and Valkey 9.1.
NEWER = "array-slice-size 4096\ncluster-slot-stats-enabled no\nlookahead 16\nlog-format legacy\nrdma-port 0\nimport-mode no\n"


def test_all_defaults_of_redis_start_on_loopback(port):
    with harness.redis_server() as (source, _):
        defaults = connect(source).config_get("*") | {"bind": "* -::*", "dir": "data", "port": str(port), "logfile": ""}
    lines = [f"{name} {value if ' ' in value else json.dumps(value)}\n" for name, value in defaults.items()]
    Path("redis.conf").write_text("".join(lines) + NEWER + "protected-mode yes\n")
    with running("redis-server redis.conf") as process:
        assert connect(port).set("key", "value")
        assert {host for host, _ in listeners(process)} == {"127.0.0.1"}
        assert "listens on 127.0.0.1 only" in Path("redis-server.log").read_text()
    with running("redis-server redis.conf --requirepass s3cret") as process:
        assert listeners(process) & {("::", port), ("0.0.0.0", port)}
    status, text = run("redis-server redis.conf --check", **IMAGE)
    assert status == 78 and "without a password" in text, text


@pytest.mark.parametrize("flags, status, expected", [
    ("--rename-command FLUSHALL '' --rename-command MIGRATE ''", 0, "applied: rename-command"),
    ("--rename-command FLUSHAL ''", 78, 'found "FLUSHAL", expected the name of a command'),
    ("--rename-command @admin ''", 78, "the name of a command"),
    ("--rename-command HELLO ''", 78, "can't be disabled"),
    ("--rename-command CONFIG s3cret", 78, "an ACL rule"),
    ("--rename-command CONFIG", 78, 'a command and ""'),
    ("--databases 17", 78, "at most 16"),
    ("--loadmodule /lib/rejson.so --loadmodule /lib/libsearch.so", 0, "unnecessary in Martlet: loadmodule"),
    ("--loadmodule /lib/redisearch.so MAXSEARCHRESULTS 10", 0, "its arguments have no effect"),
    ("--loadmodule /search/redisbloom.so", 78, "an unsupported module"),
    ("--user app on >s3cret +@all -@bloom -@timeseries -bf.add", 0, "applied: user"),
    ("--user app on >s3cret +@all -@blooom", 78, "rule 4"),
    ("--bind 127.0.0.1 192.0.2.1", 78, "192.0.2.1:6379, not on loopback, without a password"),
    ("--bind 127.0.0.1 -192.0.2.1", 78, "192.0.2.1:6379, not on loopback, without a password"),
    ("--rdma-port 6380", 78, "port for TCP"),
])
def test_directives_are_accepted_or_name_their_obstacle(flags, status, expected):
    result = run(f"redis-server {flags} --check")
    assert result[0] == status and expected in result[1], result


def test_version_has_the_form_of_redis():
    for flag in "-v", "--version":
        status, text = run(f"redis-server {flag}")
        assert status == 0 and text.startswith("Redis server v=7.4.0 sha=") and run("--version")[1] in text, text


def test_include_reads_matching_files_in_order(port):
    Path("a[1]/conf.d").mkdir(parents=True)
    for name, seconds in ("20.conf", 200), ("10.conf", 100), ("30.old", 300):
        Path("a[1]/conf.d", name).write_text(f"timeout {seconds}\n")
    Path("redis.conf").write_text("dir a[1]\ninclude conf.d/*.conf\ninclude missing/*.conf\n")
    with running(f"redis-server redis.conf --port {port}"):
        assert connect(port).config_get("timeout") == {"timeout": "200"}
    Path("loop.conf").write_text("include l*.conf\n")
    assert "include itself" in run("loop.conf --check")[1]


def test_bind_opens_each_address(port):
    # No machine has 192.0.2.1, which is reserved for documentation.
    line = f"redis-server --port {port} --requirepass s3cret --bind 127.0.0.2 127.0.0.1 127.0.0.1"
    with running(f"{line} -192.0.2.1") as process:
        assert {host for host, number in listeners(process) if number == port} == {"127.0.0.1", "127.0.0.2"}
        assert redis.Redis("127.0.0.2", port, password="s3cret").set("key", "value")
        assert connect(port, password="s3cret").get("key") == "value"
        assert "skipped an optional address" in Path("redis-server.log").read_text()
    with running(f"{line} --listen.plain 127.0.0.3:{port}") as process:
        assert {host for host, number in listeners(process) if number == port} == {"127.0.0.3"}
    status, text = run(f"{line} 192.0.2.1")
    assert status == 69 and "192.0.2.1" in text, text


def assert_disabled(client):
    assert client.run("SET", "key", "value") == b"+OK\r\n"
    for words in ("FLUSHALL",), ("del", "key"), ("CONFIG", "GET", "dir"), ("STRLEN", "key"), ("SETEX", "key", "100", "other"):
        assert client.run(*words).startswith(b"-ERR unknown command")
        assert client.run("MULTI") == b"+OK\r\n" and client.run(*words).startswith(b"-ERR unknown command")
        assert client.run("EXEC").startswith(b"-EXECABORT")
    # A run of fast reads or writes must end before a disabled command.
    for allowed, words in (("GET", "key"), ("STRLEN", "key")), (("SET", "key", "value"), ("SETEX", "key", "100", "other")):
        pipeline = ([allowed] * 5 + [words] * 2) * 3
        client.send_raw(b"".join(harness.request(each) for each in pipeline))
        assert [client.reply().startswith(b"-ERR unknown command") for _ in pipeline] == [each == words for each in pipeline]
    script = ("EVAL", "return redis.call('DEL', KEYS[1])", "1", "key")
    assert b"can't run this command" in client.run(*script)
    client.run("MULTI")
    client.run(*script)
    assert b"can't run this command" in client.run("EXEC")
    assert client.run("GET", "key") == b"$5\r\nvalue\r\n"


DISABLED = "--rename-command FLUSHALL '' --rename-command del '' --rename-command CONFIG '' --rename-command STRLEN '' --rename-command SETEX ''"


def test_a_disabled_command_is_refused_for_everyone_until_its_directive_goes(port):
    line = f"redis-server --port {port} --node.loops 2 {own_listeners(port)}"
    with running(f"{line} {DISABLED}"), first_client(port) as client:
        assert_disabled(client)
        assert client.run("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "(+del ~*)") == b"+OK\r\n"
        assert client.run("AUTH", "app", "any") == b"+OK\r\n"
        assert_disabled(client)
        assert client.run("SAVE") == b"+OK\r\n"
        backup = subprocess.check_output([harness.MARTLET, "backup", "--connect", f"127.0.0.1:{port + 1}", "--out", "-"], timeout=120)
        assert b"disables-commands" not in backup
    # The replayed scripts are refused as before, although DEL is allowed again.
    with running(line):
        assert connect(port).delete("key") == 1


def test_one_node_disables_a_command_on_all_nodes_and_proxies(port):
    seeds = ",".join(f"127.0.0.1:{port + 10000 + peer}" for peer in range(3))
    shared = f"--cluster.seeds {seeds} --proxy.secret 0123456789abcdef"

    def line(number):
        first = port + number
        return (f"--dir={number} --port {first} --listen.cluster 127.0.0.1:{first + 40} --listen.admin 127.0.0.1:{first + 80} "
                f"--listen.peer 127.0.0.1:{first + 10000} {shared} --cluster.bootstrap auto --cluster.secret {'x' * 32}")

    with (running(line(0), until=""), running(line(1), until=""), running(f"{line(2)} {DISABLED}") as third,
          running(f"proxy {shared} --listen.plain 127.0.0.1:{port + 3}", until="proxy is ready")):
        for number in range(4):
            with first_client(port + number) as client:
                wait_until(lambda: client.run("DEL", "other").startswith(b"-ERR unknown"), 30, "DEL is disabled")
                assert_disabled(client)
        with first_client(port + 3) as client:
            assert b"a proxy" in client.run("SHUTDOWN")
        connect(port + 2).shutdown()
        assert third.wait(120) == 0
        with first_client(port) as client:
            assert_disabled(client)


def is_running(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    return False


def test_a_start_script_runs_a_daemon_and_restarts_it(port):
    line, pids = f"redis-server --port {port} --daemonize yes --pidfile node.pid --node.loops 2", []
    try:
        for count in 1, 2:
            status, text = run(line, **SMALL)
            assert status == 0, text
            pids.append(int(Path("node.pid").read_text()))
            assert os.getsid(pids[-1]) == pids[-1]
            with first_client(port) as client:
                assert client.run("INCR", "starts") == b":%d\r\n" % count
            status, text = run(line)
            assert status == 73 and int(Path("node.pid").read_text()) == pids[-1], text
            connect(port).shutdown(nosave=True)
            assert not Path("node.pid").exists() and not Path("dump.rdb").exists()
    finally:
        for pid in filter(is_running, pids):
            os.kill(pid, signal.SIGKILL)


def test_shutdown_save_writes_every_acknowledged_write(port):
    acknowledged = [0] * 4

    def count(number):
        with contextlib.suppress(harness.Closed, OSError), first_client(port) as client:
            while (reply := client.run("INCR", f"counter{number}")).startswith(b":"):
                acknowledged[number] = int(reply[1:])

    with running(f"redis-server --port {port} --node.loops 2") as process:
        writers = [threading.Thread(target=count, args=(number,)) for number in range(4)]
        for writer in writers:
            writer.start()
        wait_until(lambda: min(acknowledged) > 10, 30, "all clients write")
        connect(port).shutdown(save=True)
        assert process.wait(120) == 0
        for writer in writers:
            writer.join()
    Path("copy").mkdir()
    Path("dump.rdb").rename("copy/dump.rdb")
    with running(f"redis-server --port {port} --dir copy"):
        assert [int(connect(port).get(f"counter{number}")) for number in range(4)] == acknowledged


def test_a_failed_save_cancels_the_shutdown_unless_forced(port):
    with running(f"redis-server --port {port} --node.loops 2 --dbfilename notes") as process, first_client(port) as client:
        Path("notes").write_text("no RDB file")
        assert client.run("SHUTDOWN", "SAVE").startswith(b"-ERR Errors trying to SHUTDOWN")
        assert all(connect(port).set("key", "value") for _ in range(4))
        connect(port).shutdown(save=True, force=True)
        assert process.wait(120) == 0 and Path("notes").read_text() == "no RDB file"


def test_a_failed_shutdown_keeps_the_pause_of_an_operator(port):
    with running(f"redis-server --port {port} --node.loops 1 --dbfilename notes {own_listeners(port)}"), first_client(port) as client:
        Path("notes").write_text("no RDB file")
        # On the cluster port, the pause concerns only this node.
        assert connect(port + 1).client_pause(600_000, all=False)
        assert client.run("SHUTDOWN", "SAVE").startswith(b"-ERR Errors trying to SHUTDOWN")
        with socket.create_connection(("127.0.0.1", port), 120) as writer:
            writer.sendall(b"SET key value\r\n")
            wait_until(lambda: b"blocked_clients:1" in client.run("INFO", "clients"), 30, "the write is held back")
            assert not connect(port).exists("key") and connect(port).client_unpause()
            assert writer.recv(5) == b"+OK\r\n"


def test_an_include_without_a_match_warns():
    Path("redis.conf").write_text("include missing/*.conf\n")
    status, text = run("redis-server redis.conf --check")
    assert status == 0 and 'redis.conf:1: include: no file matches "missing/*.conf"' in text, text


@pytest.mark.parametrize("line, variables, claims", [
    ("serve", {}, True), ("redis-server --dir /data/sub", {}, True), ("other.conf --dir .", {}, True), ("serve --check", {}, False),
    ("--dir /other", {}, False), ("other.conf", {}, False), ("serve --node.data-dir=/other", {}, False), ("serve", {"MARTLET_NODE_DATA_DIR": "/other"}, False),
])
def test_the_image_claims_only_a_directory_that_it_uses(line, variables, claims):
    Path("other.conf").write_text('dir "/other"')
    for name in ("claim-data", "martlet"):
        Path(name).write_text(f"#!/bin/sh\necho {name}\n")
        Path(name).chmod(0o755)
    script = (harness.ROOT / "deploy/entrypoint").read_text().replace("/usr/local/libexec", ".").replace("-w /data", "-w missing")
    text = subprocess.check_output(["/bin/sh", "-c", script, "entrypoint", *line.split()], text=True, env={"PATH": "."} | variables, timeout=120)
    assert text.split() == ["claim-data"] * claims + ["martlet"]


def kill_on_setpriority():
    """Installs the part of the filter of Debian's unit that concerns a node."""
    number = {"x86_64": 141, "aarch64": 140}[platform.machine()]
    load, jump_if_equal, answer, kill, allow = 0x20, 0x15, 0x06, 0x80000000, 0x7FFF0000
    steps = [(load, 0, 0, 0), (jump_if_equal, 0, 1, number), (answer, 0, 0, kill), (answer, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    prctl, no_new_privileges, set_seccomp = ctypes.CDLL(None).prctl, 38, 22
    assert prctl(no_new_privileges, *map(ctypes.c_ulong, (1, 0, 0, 0))) == 0
    assert prctl(set_seccomp, ctypes.c_ulong(2), struct.pack("HP", len(steps), ctypes.addressof(code))) == 0


def test_a_node_takes_over_under_the_unit_of_debian(port):
    run_redis(200)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind("notify")
        manager.setblocking(False)
        words = f"redis-server --port {port} --dir data --daemonize yes --supervised systemd --pidfile node.pid".split()
        process = subprocess.Popen([harness.MARTLET, *words], preexec_fn=kill_on_setpriority,
                                   env=os.environ | SMALL | {"NOTIFY_SOCKET": "notify", "INVOCATION_ID": "0" * 32})

        def notice():
            assert process.poll() is None, process.returncode
            with contextlib.suppress(BlockingIOError):
                return manager.recv(100)
        try:
            assert wait_until(notice, 60, "the node notifies systemd") == b"READY=1"
            assert Path("data/node.pid").read_text() == f"{process.pid}\n"
            assert connect(port).get("balance") == "200" and connect(port).save()
            process.terminate()
            assert process.wait(120) == 0
        finally:
            process.kill()
            process.wait()
