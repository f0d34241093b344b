"""What the system tests share: temporary folders, servers, counting, a raw RESP client."""
import collections
import contextlib
import functools
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback

import settling

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
MARTLET = pathlib.Path(os.environ.get("MARTLET", ROOT / ".build/release/martlet"))

# What a file may take: `--long` of Tests/System/run makes them look longer.
LONG = "--long" in sys.argv[1:] or os.environ.get("MARTLET_TEST_LONG") == "1"
# How many times slower than a quiet machine one may be. It costs time only where a test fails.
PATIENCE = 5
# For tests in which no node dies: leaders stay though the machine stands still for a moment.
# Not for a test that claims "no election": see elections.py.
CALM = ("raft.election-timeout=2s",)
# For tests of what crosses event loops: connections are dealt to the loops in turn, and stay there.
ROUND_ROBIN = "node.connection-placement=round-robin"

# So that a test that is ended leaves no servers behind, also when its terminal is closed.
for _number in (signal.SIGTERM, signal.SIGHUP):
    if signal.getsignal(_number) != signal.SIG_IGN:
        signal.signal(_number, lambda number, _: sys.exit(128 + number))

# What the tests themselves are told. Servers inherit the rest, and would take these variables for settings.
OPTIONS = {name: os.environ.pop(name) for name in list(os.environ) if name.startswith("MARTLET_TEST_")}

# The runner gives each concurrent file a range of ports. MARTLET_TEST_PORT is for a file that is run by hand.
_first_port = int(OPTIONS.get("MARTLET_TEST_PORT", "11000"))
_first_port, _end_port = map(int, os.environ.get("TEST_PORTS", f"{_first_port}-{_first_port + 2500}").split("-"))
_ports = range(_first_port, _end_port, 100)
_base_ports = itertools.cycle(_ports)


def can_bind(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def free_base_port():
    """A port P such that what a local cluster of five nodes needs of P… is free."""
    for base in itertools.islice(_base_ports, len(_ports)):
        needed = [base + offset + number for offset in (0, 40, 80, 10000, 10040, 10080) for number in range(5)]
        if all(can_bind(port) for port in needed):
            return base
    raise SystemExit(f"no free ports from {_first_port} on")


def kill_in_turn(nodes):
    """Kills each of three nodes and starts it again, so that every leader is lost once."""
    for victim in (1, 2, 3) * (3 if LONG else 1):
        time.sleep(1.5)
        nodes.kill(victim)
        time.sleep(1.5)
        nodes.restart(victim)
        nodes.wait_ready()
    time.sleep(1)


def options_of(nodes, number):
    """What redis-py needs for a node's plain listener. The test decides what is sent again, not the client."""
    from redis.backoff import NoBackoff
    from redis.retry import Retry
    return {"port": nodes.nodes[number - 1]["plain_port"], "socket_timeout": 8,
            "retry": Retry(NoBackoff(), 0)}


def client_of(nodes, number, **more):
    """A client of a node's plain listener, whose replies are texts."""
    import redis
    return redis.Redis(**options_of(nodes, number), decode_responses=True, **more)


def wait_until(condition, seconds, what):
    """Polls until `condition` gives something true, and returns it; `what` it is, or who says so when it fails.

    The seconds are those of a quiet machine: others get PATIENCE times as many."""
    seconds *= PATIENCE
    end = time.monotonic() + seconds
    while True:
        found = condition()
        if found:
            return found
        if time.monotonic() > end:
            raise AssertionError(f"not within {seconds} s: {what() if callable(what) else what}")
        time.sleep(0.02)


class Skip(Exception):
    """Raised by a test of a Suite that can't run here, with the reason."""


# Tracebacks of threads that died, until a Suite reports them.
_thread_errors = collections.deque()


def _record_thread_error(error, previous_hook=threading.excepthook):
    _thread_errors.append("".join(traceback.format_exception(error.exc_value)))
    # Under pytest, this is the hook that fails the test.
    previous_hook(error)


threading.excepthook = _record_thread_error


def _take_thread_errors():
    return "".join(f"In a thread: {_thread_errors.popleft()}" for _ in range(len(_thread_errors)))


class Suite:
    """Runs the tests of a script. All suites of a process share one set of counts."""

    _counts = collections.Counter()

    def __init__(self, name):
        self.name = name
        self.tests = []

    def test(self, function):
        self.tests.append(function)
        return function

    def test_each(self, *values):
        """A test for each of the values, which is what its function is called with."""
        def add(function):
            for value in values:
                one = functools.partial(function, value)
                one.__doc__ = f"{value}: {function.__doc__}"
                self.tests.append(one)
            return function
        return add

    def check_all(self, *arguments):
        """Runs every test with `arguments`; a failing one doesn't keep the others from running."""
        for function in self.tests:
            title = (function.__doc__ or function.__name__).splitlines()[0]
            begin = time.monotonic()
            errors, skipped = "", None
            try:
                function(*arguments)
            except Skip as reason:
                skipped = reason
            except Exception:
                errors = traceback.format_exc()
            errors += _take_thread_errors()
            if errors:
                self._report("FAILED", f"{title}\n{errors.rstrip()}")
            elif skipped:
                self.skip(function, skipped)
            else:
                self._report("ok", f"{title} ({time.monotonic() - begin:.1f} s)")

    def skip(self, function, reason):
        self._report("SKIPPED", f"{(function.__doc__ or function.__name__).splitlines()[0]}: {reason}")

    def skip_all(self, reason):
        """Reports every test as skipped, and ends."""
        for function in self.tests:
            self.skip(function, reason)
        self.end()

    def run_on_cluster(self, settings=()):
        """Runs every test with the same three nodes, and ends."""
        with cluster(3, settings) as nodes:
            nodes.hold_leaders()
            self.check_all(nodes)
        self.end()

    def end(self):
        """The last line, and the exit status."""
        if errors := _take_thread_errors():
            self._report("FAILED", f"after the last test\n{errors.rstrip()}")
        if not self._counts:
            self._report("FAILED", "ran no test")
        passed, failed, skipped = (self._counts[outcome] for outcome in ("ok", "FAILED", "SKIPPED"))
        print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""), flush=True)
        sys.exit(1 if failed else 0)

    def _report(self, outcome, text):
        self._counts[outcome] += 1
        print(f"{outcome:6} {self.name}: {text}", flush=True)


def end_process(process):
    """Ends a process that this one started, whatever its state."""
    if process.poll() is None:
        process.send_signal(signal.SIGCONT)
        process.terminate()
        try:
            process.wait(15)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


@contextlib.contextmanager
def folder():
    """A temporary folder; it is kept when the test fails, and named."""
    path = pathlib.Path(tempfile.mkdtemp(prefix="martlet-test-"))
    try:
        yield path
    except Skip:
        shutil.rmtree(path, ignore_errors=True)
        raise
    except BaseException:
        print(f"       kept: {path}")
        raise
    shutil.rmtree(path, ignore_errors=True)


class LocalCluster:
    """A cluster of `martlet local`."""

    def __init__(self, path, nodes=3, settings=()):
        self.path = path
        self.count = nodes
        self.settings = [part for setting in settings for part in ("--set", setting)]
        self.nodes = []

    def local(self, *words, check=True):
        done = subprocess.run(
            [str(MARTLET), "local", *map(str, words), "--dir", str(self.path), "--json"],
            capture_output=True, text=True, timeout=600)
        if not check:
            return done
        assert done.returncode == 0, f"local {words}: status {done.returncode}: {done.stderr}"
        self.nodes = json.loads(done.stdout)["nodes"]
        return self.nodes

    def start(self):
        if (self.path / "local.json").exists():
            return self.local("start")
        last = None
        for _ in range(3):
            done = self.local(
                "start", "--nodes", self.count, "--base-port", free_base_port(), *self.settings,
                check=False)
            if done.returncode == 0:
                self.nodes = json.loads(done.stdout)["nodes"]
                return self.nodes
            last = done.stderr
            self.local("stop", check=False)
            if "port" not in last:
                break
            shutil.rmtree(self.path, ignore_errors=True)
        raise AssertionError(f"the cluster doesn't start: {last}")

    def kill(self, number):
        self.local("kill", number)

    def pause(self, number):
        self.local("pause", number)

    def resume(self, number):
        self.local("resume", number)

    def restart(self, number):
        self.local("restart", number)

    def addresses(self):
        return [("127.0.0.1", node["cluster_port"]) for node in self.nodes]

    def connect(self, number=1, timeout=10):
        return RawClient("127.0.0.1", self.nodes[number - 1]["cluster_port"], timeout)

    def wait_ready(self, seconds=30):
        """Until every node answers that all shards have leaders."""
        def missing():
            answers = {node["number"]: admin(node, "/readyz") for node in self.nodes}
            return {number: body for number, (code, body) in answers.items() if code != 200}

        wait_until(lambda: not missing(), seconds, lambda: f"every node is ready: {missing()}")

    def wait_settled(self, seconds=60):
        """Until a new cluster is ready and at its feature version, and all nodes name the leaders that the balancer will keep."""
        loops = [setting.partition("=")[2] for setting in self.settings if setting.startswith("node.loops=")]

        def missing():
            reports = self._read_all("/topology", json.loads)
            if not reports or not self._read_all("/readyz", bytes):
                return "a node is not ready"
            return settling.unsettled(reports, int(loops[-1]) if loops else 1)

        wait_until(lambda: not missing(), seconds, lambda: f"the cluster settles: {missing()}")

    def wait_reported(self, seconds=30):
        """Until all running nodes have applied the current metadata epoch, and have each other's current memory and shard sizes.

        Call it after a change of parameters, users, rules or data, and while no client writes."""
        reports = wait_until(lambda: self._read_all("/topology", json.loads), seconds, "every running node answers")
        epoch = max(report["cluster"]["epoch"] for report in reports)

        def missing():
            reports, metrics = self._read_all("/topology", json.loads), self._read_all("/metrics", bytes.decode)
            return settling.outdated(reports, metrics, epoch) if reports and metrics else "a node doesn't answer"

        wait_until(lambda: not missing(), seconds, lambda: f"all reports are current: {missing()}")

    def _read_all(self, path, decode):
        """What each running node answers on its admin listener; None unless all answer with status 200."""
        answers = [admin(node, path) for node in self.nodes if node["state"] == "running"]
        return [decode(body) for _, body in answers] if all(code == 200 for code, _ in answers) else None

    def slots_led_by(self, number):
        """How many slots a node leads, as another one sees it (if there is another)."""
        for other in self.nodes:
            if other["number"] == number and self.count > 1:
                continue
            with contextlib.suppress(OSError, Closed):
                with self.connect(other["number"], timeout=2) as client:
                    return slots_by_port(client).get(self.nodes[number - 1]["cluster_port"], 0)
        return 0

    def wait_leads(self, number, seconds=60):
        """Until a node leads its part again: shards come back two at a time."""
        wait_until(lambda: self.slots_led_by(number) >= 4096, seconds,
                   f"node {number} leads a quarter of the slots")

    def wait_balanced(self):
        """Until three nodes lead 5, 5 and 6 of 16 shards: from then on no leadership moves by itself, which would let
        readers of a lock pass a writer that waits."""
        def is_balanced_at(number):
            with contextlib.suppress(OSError, Closed), self.connect(number, timeout=2) as client:
                slots = slots_by_port(client)
                return all(slots.get(node["cluster_port"], 0) >= 5120 for node in self.nodes[:3])

        # Each node learns of the last transfer in its own time.
        wait_until(lambda: all(is_balanced_at(number) for number in (1, 2, 3)), 60, "leaders are spread")
        self.hold_leaders()

    def hold_leaders(self, number=1):
        """Keeps leaderships from following a test's clients. Older releases refuse the parameter, and don't need it."""
        with self.connect(number) as client:
            client.run("CONFIG", "SET", "cluster-leader-affinity", "no")


@contextlib.contextmanager
def cluster(nodes=3, settings=(), settled=True):
    """A new cluster that has settled. With `settled=False`, it is only ready, and its leaders may still move."""
    with folder() as path:
        made = LocalCluster(path / "cluster", nodes, settings)
        try:
            made.start()
            if settled:
                made.wait_settled()
            yield made
            # The data is about to be deleted, and an orderly stop would take seconds to hand over leaderships.
            for node in made.nodes:
                made.local("kill", node["number"], check=False)
        finally:
            if made.path.exists():
                made.local("stop", check=False)


def admin(node, path, timeout=10, body=None):
    """(status, body) of a node's admin listener; status 0 when it doesn't answer. With a JSON body, the request is a POST.

    Like `martlet cluster`, it repeats a request that needs a login on the node's operator socket."""
    import http.client

    def send(local=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node["admin_port"], timeout=timeout)) as connection:
            if local:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.settimeout(timeout)
                connection.sock.connect(local)
            connection.request("POST" if body else "GET", path, body, {"Content-Type": "application/json"} if body else {})
            answer = connection.getresponse()
            return answer.status, answer.read()

    try:
        status, reply = send()
        if status in (401, 503) and b'"socket":' in reply:
            return send(operator_socket(node["admin_port"], reply))
        return status, reply
    # An HTTPException is an answer that ended half-way: the node died.
    except (http.client.HTTPException, OSError):
        return 0, b""


def operator_socket(port, refusal):
    """The address of the Unix socket that the body of an admin listener's refusal describes."""
    return f"\0martlet-admin-{port}-{json.loads(refusal)['socket']['token']}"


@contextlib.contextmanager
def redis_server(*options, tls=False, program="redis-server"):
    """A redis-server of its own on a free port, which may be one of TLS; yields (port, pid)."""
    with folder() as path:
        port = free_base_port()
        log = open(path / "log", "wb")
        process = subprocess.Popen(
            [program, *(["--port", "0", "--tls-port"] if tls else ["--port"]), str(port), "--bind", "127.0.0.1", "--dir", str(path),
             "--save", "", *options],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            wait_until(lambda: process.poll() is not None or not can_bind(port), 10, "redis-server")
            assert process.poll() is None, (path / "log").read_text()
            yield port, process.pid
        finally:
            end_process(process)
            log.close()


@contextlib.contextmanager
def redis_cluster_node():
    """A redis-server in cluster mode that owns all slots."""
    with redis_server("--cluster-enabled", "yes") as (port, _):
        with RawClient("127.0.0.1", port) as client:
            assert client.run("CLUSTER", "ADDSLOTSRANGE", 0, 16383) == b"+OK\r\n"
            wait_until(lambda: b"cluster_state:ok" in client.run("CLUSTER", "INFO"), 10,
                       "redis-server serves its slots")
        yield port


class Closed(Exception):
    """The server closed the connection."""


class RawClient:
    """A connection that gives replies as the bytes they came in."""

    def __init__(self, host, port, timeout=10, source=None):
        self.socket = socket.create_connection((host, port), timeout, source)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = b""

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def send(self, *words):
        self.socket.sendall(request(words))

    def send_raw(self, data):
        self.socket.sendall(data)

    def _more(self, byte_count=1):
        """Receives at least `byte_count` bytes. They are joined once, or a large reply would take quadratic time."""
        parts = [self.buffer]
        try:
            while byte_count > 0:
                data = self.socket.recv(1 << 16)
                if not data:
                    raise Closed()
                parts.append(data)
                byte_count -= len(data)
        finally:
            self.buffer = b"".join(parts)

    def _line(self, position):
        while True:
            end = self.buffer.find(b"\r\n", position)
            if end >= 0:
                return end + 2
            self._more()

    def _skip(self, position):
        """The end of the reply that begins at `position`."""
        end = self._line(position)
        kind, rest = self.buffer[position:position + 1], self.buffer[position + 1:end - 2]
        if kind in b"$=!":
            if rest == b"-1":
                return end
            end += int(rest) + 2
            if len(self.buffer) < end:
                self._more(end - len(self.buffer))
            return end
        if kind in b"*~>%|":
            count = max(int(rest), 0) * (2 if kind in b"%|" else 1) + (1 if kind == b"|" else 0)
            for _ in range(count):
                end = self._skip(end)
            return end
        assert kind in b"+-:_,#(", f"a reply begins with {kind!r}"
        return end

    def reply(self):
        """The bytes of the next reply."""
        end = self._skip(0)
        reply, self.buffer = self.buffer[:end], self.buffer[end:]
        return reply

    def run(self, *words):
        self.send(*words)
        return self.reply()

    def is_closed(self, seconds=5):
        """Whether the server ends the connection within a time."""
        self.socket.settimeout(seconds)
        try:
            while self.socket.recv(1 << 16):
                pass
            return True
        except ConnectionError:
            return True
        except TimeoutError:
            return False


SLOT_RANGE = re.compile(
    rb"\*\d+\r\n:(\d+)\r\n:(\d+)\r\n\*\d+\r\n\$\d+\r\n([^\r]+)\r\n:(\d+)\r\n")


def slots_by_port(client):
    """How many slots each port leads, by CLUSTER SLOTS."""
    counts = {}
    for first, last, _, port in SLOT_RANGE.findall(client.run("CLUSTER", "SLOTS")):
        counts[int(port)] = counts.get(int(port), 0) + int(last) - int(first) + 1
    return counts


def request(words):
    parts = [b"*%d\r\n" % len(words)]
    for word in words:
        data = word if isinstance(word, bytes) else str(word).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(data), data))
    return b"".join(parts)
