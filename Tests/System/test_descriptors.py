#!/usr/bin/env python3
"""File descriptors: clients and strangers can't take those that a node needs for itself, and when there are none the
node waits for some."""
import contextlib
import os
import pathlib
import resource
import select
import socket
import subprocess
import threading
import time

from harness import (MARTLET, Closed, RawClient, Suite, admin, end_process, folder, free_base_port,
                     wait_until)
from test_info import answered
from test_serve import limited, ports, refused, serve

suite = Suite("descriptors")

DESCRIPTORS = 256
SYSTEM_REFUSES = 70
TOO_MANY = b"-ERR max number of clients reached\r\n"
SMALL_SEGMENTS = ("--journal.segment-size", "1mb")
VALUE = "x" * (32 << 10)


def connect(port):
    return socket.create_connection(("127.0.0.1", port), 10)


def write_segments(client, count):
    """Writes so much that the log needs so many new segments."""
    for number in range(count * 32):
        reply = client.run("SET", f"key:{number % 50}", VALUE)
        assert reply == b"+OK\r\n", reply


def said(path, text):
    """The lines of a node's log with a text in them."""
    return [line for line in (path / "serve.log").read_text().splitlines() if text in line]


def readable(connections):
    """Those on which something has come, or their end."""
    poll = select.poll()
    by_number = {connection.fileno(): connection for connection in connections}
    for number in by_number:
        poll.register(number, select.POLLIN)
    return [by_number[number] for number, _ in poll.poll(0)]


def is_refused(connection):
    """Whether the node has told a client that there are too many, and closed its connection."""
    connection.settimeout(10)
    data = b""
    while part := connection.recv(100):
        data += part
    return data == TOO_MANY


@suite.test
def silent_clients():
    """400 silent clients of a node with 256 descriptors keep it from nothing"""
    with folder() as path:
        base = free_base_port()
        with serve(path, *ports(base), *SMALL_SEGMENTS, base=base, descriptors=DESCRIPTORS) as process, \
                RawClient("127.0.0.1", base) as client, contextlib.ExitStack() as held:
            crowd = [held.enter_context(connect(port)) for _ in range(200) for port in (base, base + 40)]
            write_segments(client, 6)
            assert admin({"admin_port": base + 80}, "/readyz")[0] == 200
            most = int(answered(client)["Clients"]["maxclients"])
            assert 100 <= most < DESCRIPTORS, most

            def counted():
                info = answered(client)
                found = int(info["Clients"]["connected_clients"]), int(info["Stats"]["rejected_connections"])
                return found == (most, len(crowd) + 1 - most)
            wait_until(counted, 10, lambda: f"{answered(client)} of {most}")
            # The spare connections for operators are refused only once they have been idle.
            wait_until(lambda: len(readable(crowd)) >= len(crowd) + 1 - most, 10, "all excess clients are refused")
            told = readable(crowd)
            assert len(told) == len(crowd) + 1 - most and all(map(is_refused, told))
            own = len(os.listdir(f"/proc/{process.pid}/fd")) - most
            assert own < (DESCRIPTORS - most) / 2, f"the node itself has {own} of {DESCRIPTORS - most}"
            lowered = said(path, "file descriptor limit")
            assert len(lowered) == 1 and f" {DESCRIPTORS} " in lowered[0] and f" {most} " in lowered[0], lowered
            for connection in crowd:
                connection.close()
            for port in (base, base + 40):
                def answers():
                    with contextlib.suppress(Closed, OSError), RawClient("127.0.0.1", port) as other:
                        return other.run("PING") == b"+PONG\r\n"
                wait_until(answers, 10, "there is room for clients again")


@suite.test_each(1, 3)
def fewer_clients(loops):
    """loops together take as many clients as limits.max-clients or CONFIG SET maxclients allows"""
    with folder() as path:
        base = free_base_port()
        with serve(path, *ports(base), "--node.loops", loops, "--limits.max-clients", 5, base=base), \
                RawClient("127.0.0.1", base) as client, contextlib.ExitStack() as held:
            def served(port):
                connection = held.enter_context(connect(port))
                connection.sendall(b"PING\r\n")
                with contextlib.suppress(ConnectionError):
                    return connection.recv(100) == b"+PONG\r\n"
            # The connection by which it was seen that the node serves may not have ended yet.
            wait_until(lambda: int(answered(client)["Clients"]["connected_clients"]) == 1, 10,
                       lambda: client.run("CLIENT", "LIST"))
            assert [served(port) for port in (base, base + 40) * 4] == [True] * 4 + [False] * 4
            assert client.run("CONFIG", "SET", "maxclients", "7") == b"+OK\r\n"
            assert client.run("CONFIG", "GET", "maxclients").endswith(b"$1\r\n7\r\n")
            assert [served(base) for _ in range(4)] == [True] * 2 + [False] * 2
            reply = client.run("CONFIG", "SET", "maxclients", "4000000000")
            assert b"The operating system is not able to handle the specified number of clients" in reply, reply


@suite.test
def too_few():
    """a node that can't work with what the process may have says so, and doesn't start"""
    with folder() as path:
        error = refused(SYSTEM_REFUSES, *ports(free_base_port()), cwd=path, descriptors=64)
        assert "file descriptor limit is 64," in error and "ulimit -n" in error, error
        assert not (path / "martlet-data").exists(), "refused, but a folder was made"


class Strangers:
    """Keeps many silent connections to ports, whatever happens to them."""

    def __init__(self, ports, count):
        self.ports, self.count = ports, count
        self.opened = 0
        self.is_over = False
        self.thread = threading.Thread(target=self.work)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        self.thread.join()

    def work(self):
        held = []
        while not self.is_over:
            while len(held) < self.count:
                with contextlib.suppress(OSError):
                    held.append(connect(self.ports[self.opened % len(self.ports)]))
                    held[-1].setblocking(False)
                self.opened += 1
            still = []
            for connection in held:
                try:
                    is_open = connection.recv(100) != b""
                except BlockingIOError:
                    is_open = True
                except OSError:
                    is_open = False
                if is_open:
                    still.append(connection)
                else:
                    connection.close()
            held = still
            time.sleep(0.01)
        for connection in held:
            connection.close()


@suite.test
def strangers():
    """strangers on the peer listeners keep nodes with 256 descriptors from neither their logs nor each other"""
    with folder() as path, contextlib.ExitStack() as running:
        bases = [free_base_port(), free_base_port()]
        seeds = ",".join(f"127.0.0.1:{base + 10000}" for base in bases)

        def start(base):
            log = running.enter_context(open(path / "serve.log", "ab"))
            process = subprocess.Popen(
                [str(MARTLET), "serve", *ports(base), *SMALL_SEGMENTS, "--node.data-dir", str(path / str(base)),
                 "--cluster.seeds", seeds, "--cluster.secret", "a secret of the nodes", "--cluster.bootstrap", "auto"],
                stdout=log, stderr=log, stdin=subprocess.DEVNULL, preexec_fn=limited(DESCRIPTORS))
            running.callback(end_process, process)
            return process

        def are_ready():
            return all(admin({"admin_port": base + 80}, "/readyz")[0] == 200 for base in bases)
        processes = [start(base) for base in bases]
        wait_until(are_ready, 30, "two nodes found a cluster")
        with Strangers([base + 10000 for base in bases], 500) as crowd:
            wait_until(lambda: crowd.opened > 600, 30, "a crowd")
            end_process(processes[1])
            processes[1] = start(bases[1])
            # A majority is both: what is written has gone over the links.
            wait_until(are_ready, 60, "the nodes find each other again")
            with RawClient("127.0.0.1", bases[0] + 40) as client:
                write_segments(client, 4)
        assert all(process.poll() is None for process in processes)


def allow(process, descriptors):
    """Lets a running process have so many file descriptors; gives what it could have before."""
    before = resource.prlimit(process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (descriptors, before[1]))
    return before[0]


@suite.test
def raised():
    """a node raises the limit of its process as far as it needs, also when CONFIG SET allows more clients"""
    usual = resource.getrlimit(resource.RLIMIT_NOFILE)
    with folder() as path:
        base = free_base_port()
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, usual[1]))
        try:
            with serve(path, *ports(base), "--limits.max-clients", 500, base=base) as process, \
                    RawClient("127.0.0.1", base) as client:
                def limit():
                    return resource.prlimit(process.pid, resource.RLIMIT_NOFILE)[0]
                assert 600 < limit() < 800, limit()
                assert client.run("CONFIG", "SET", "maxclients", "900") == b"+OK\r\n"
                with RawClient("127.0.0.1", base) as other:
                    assert other.run("PING") == b"+PONG\r\n"
                assert 1000 < limit() < 1200, limit()
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, usual)


@suite.test
def own_threads():
    """a node has no threads of libdispatch, which would end it when there is no descriptor"""
    with folder() as path:
        base = free_base_port()
        with serve(path, *ports(base), base=base) as process:
            for route in ("/metrics", "/topology", "/readyz"):
                # It may not be ready yet.
                assert admin({"admin_port": base + 80}, route)[0] in (200, 503), route
            time.sleep(1.5)
            names = [(task / "comm").read_text().strip()
                     for task in pathlib.Path(f"/proc/{process.pid}/task").iterdir()]
            assert {"loop-0", "tasks", "admin"} < set(names), names
            assert not [name for name in names if "qos" in name], names


@suite.test
def no_segment():
    """a node that has no descriptor left for a new segment refuses writes, says so once, and goes on by itself"""
    with folder() as path:
        base = free_base_port()
        with serve(path, *ports(base), *SMALL_SEGMENTS, base=base) as process, \
                RawClient("127.0.0.1", base) as client:
            assert client.run("PING") == b"+PONG\r\n"
            usual = allow(process, 8)
            with RawClient("127.0.0.1", base) as late:
                late.send("PING")
                replies = [client.run("SET", f"new:{number}", VALUE) for number in range(100)]
                assert replies[0] == b"+OK\r\n", replies[0]
                assert replies[-1].startswith(b"-MISCONF"), replies[-1]
                wait_until(lambda: said(path, "out of file descriptors"), 10, "it says so")
                allow(process, usual)
                assert late.reply() == b"+PONG\r\n", "who came meanwhile has waited"
            wait_until(lambda: client.run("SET", "key", "1") == b"+OK\r\n", 10, "writes go on")
            write_segments(client, 3)
            wait_until(lambda: said(path, "file descriptors are available again"), 10, "it says that it is over")
            assert len(said(path, "out of file descriptors")) == 1
            for number, reply in enumerate(replies):
                expected = len(VALUE) if reply == b"+OK\r\n" else 0
                assert client.run("STRLEN", f"new:{number}") == b":%d\r\n" % expected, number


@contextlib.contextmanager
def waiting_write(path, base):
    """A node whose log waits for a descriptor to write on; yields (process, client, how many replies are due, the
    usual limit)."""
    with serve(path, *ports(base), *SMALL_SEGMENTS, base=base) as process, \
            RawClient("127.0.0.1", base, 30) as client:
        for number in range(12):
            assert client.run("SET", f"key:{number}", VALUE) == b"+OK\r\n"
        # The next segment is made ahead, and opened when it is written to.
        segments = path / "martlet-data/journal-0"
        wait_until(lambda: len(list(segments.glob("segment-*.log"))) == 2, 10, "there is another segment")
        usual = allow(process, 8)
        # More than is left of the first, and less than the second has.
        for number in range(25):
            client.send("SET", f"new:{number}", VALUE)
        wait_until(lambda: said(path, "the WAL is waiting for a file descriptor: to write"), 20, "the log waits")
        yield process, client, 25, usual


@suite.test
def write_waits():
    """a write that needs a descriptor is done once there is one"""
    with folder() as path, waiting_write(path, free_base_port()) as (process, client, count, usual):
        allow(process, usual)
        for number in range(count):
            reply = client.reply()
            assert reply == b"+OK\r\n", f"{number}: {reply}"
        write_segments(client, 3)


@suite.test
def ends_while_waiting():
    """a node whose log waits for a descriptor ends when it is asked to, and has lost nothing"""
    with folder() as path:
        base = free_base_port()
        with waiting_write(path, base) as (process, client, _, _):
            process.terminate()
            assert process.wait(40) == 0, f"status {process.returncode}"
            acknowledged = 0
            with contextlib.suppress(Closed, ConnectionError):
                while client.reply() == b"+OK\r\n":
                    acknowledged += 1
        with serve(path, *ports(base), base=base), RawClient("127.0.0.1", base) as client:
            for number in range(acknowledged):
                assert client.run("STRLEN", f"new:{number}") == b":%d\r\n" % len(VALUE), number


if __name__ == "__main__":
    suite.check_all()
    suite.end()
