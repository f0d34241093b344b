"""How long the server is busy at a time while the own commands are used at scale, and when nothing is due."""
import resource
import time
from collections.abc import Callable, Iterator, Sequence

import harness

from ..formatting import section, table
from ..options import Options
from ..processes import cpu_seconds
from ..rounds import Result, progress

ROW = "scale"
ROWS = (ROW,)


def longest_turn(client: harness.RawClient) -> Result:
    """In milliseconds of processor time, and how many turns took more than 5, since the server was started."""
    info = dict(line.split(":", 1) for line in client.run("INFO", "stats").decode().splitlines() if ":" in line)
    return {"longest_ms": int(info["martlet_longest_turn_cpu_usec"]) / 1000,
            "over_5ms": int(info["martlet_turns_over_5ms_cpu"])}


def pipeline(client: harness.RawClient, count: int, request: Callable[[int], Sequence[object]], size: int = 500) -> int:
    """Sends `request(number)` for each number, so many at once; returns how many replies were errors."""
    errors = 0
    for start in range(0, count, size):
        numbers = range(start, min(start + size, count))
        client.send_raw(b"".join(harness.request(request(number)) for number in numbers))
        errors += sum(client.reply().startswith(b"-") for _ in numbers)
    return errors


def delayed_entries(client: harness.RawClient, port: int, pid: int, count: int) -> Result:
    """Entries that are due in an hour; then as many that are due at once."""
    assert not pipeline(client, count, lambda number: (
        "XADD", "later", "DELAY", 3_600_000 + number // 100, "*", "number", number))
    # Five seconds at full size. Entries that are added after their time are due at once.
    seconds = max(0.5, count / 200_000)
    begin = cpu_seconds([pid])
    time.sleep(seconds)
    idle = (cpu_seconds([pid]) - begin) / seconds
    at = int((time.time() + 3 * seconds) * 1000)
    assert not pipeline(client, count // 10, lambda number: ("XADD", "soon", "AT", at, "*", "number", number))
    while client.run("XLEN", "soon") != b":%d\r\n" % (count // 10):
        time.sleep(0.2)
    return {"idle_cpu": idle} | longest_turn(client)


def rate_limits(client: harness.RawClient, port: int, pid: int, count: int) -> Result:
    """Keys that each allow some requests, and end by themselves."""
    for _ in range(3):
        assert not pipeline(client, count, lambda number: (
            "RATE.LIMIT", f"user:{number}", 10, 2000, 1000, 10_000))
    while client.run("DBSIZE") != b":0\r\n":
        time.sleep(0.2)
    return longest_turn(client)


def lock_waiters(client: harness.RawClient, port: int, pid: int, count: int) -> Result:
    """Clients that all wait for one lock, some of which get it in turn."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    assert client.run("LOCK.ACQUIRE", "db", "first", "PX", 600_000).startswith(b":")
    clients = []
    try:
        for number in range(count):
            clients.append(harness.RawClient("127.0.0.1", port, 60))
            clients[-1].send("LOCK.ACQUIRE", "db", number, "PX", 600_000, "BLOCK", 0)
        owner: str | int = "first"
        times = []
        for number in range(min(count, 2000)):
            begin = time.perf_counter()
            client.send("LOCK.RELEASE", "db", owner)
            assert clients[number].reply().startswith(b":"), number
            times.append(time.perf_counter() - begin)
            assert client.reply() == b":1\r\n"
            owner = number
        return {"next_us": sorted(times)[len(times) // 2] * 1e6} | longest_turn(client)
    finally:
        for other in clients:
            other.close()


def work_queue(client: harness.RawClient, port: int, pid: int, count: int) -> Result:
    """A queue with one job of each user at a time, most of them of one user."""
    assert client.run("STREAM.SET", "jobs", "KEEP", "UNACKED", "GROUP", "g", "PERKEY", "user", 1) == b"+OK\r\n"
    assert not pipeline(client, count, lambda number: (
        "XADD", "jobs", "*", "user", number % 100 and "busy", "number", number))
    done = 0
    while done < count // 100:
        reply = client.run("XREADGROUP", "GROUP", "g", "c", "COUNT", 100, "STREAMS", "jobs", ">")
        ids = [line for line in reply.split(b"\r\n") if b"-" in line and line[:1].isdigit()]
        if not ids:
            time.sleep(0.02)
            continue
        client.run("XACK", "jobs", "g", *(one.decode() for one in ids))
        done += len(ids)
    return longest_turn(client)


SCENARIOS = {"1,000,000 delayed entries": (delayed_entries, 1_000_000),
             "100,000 rate limits": (rate_limits, 100_000),
             "10,000 clients waiting for a lock": (lock_waiters, 10_000),
             "a work queue of 100,000 jobs": (work_queue, 100_000)}


def measure(port: int, pid: int, scenario: Callable[[harness.RawClient, int, int, int], Result], count: int) -> Result:
    with harness.RawClient("127.0.0.1", port, 60) as client:
        return scenario(client, port, pid, count)


def run(options: Options) -> Iterator[Result]:
    progress(f"== {ROW}: how long a loop is busy at a time")
    found = {}
    for name, (scenario, count) in SCENARIOS.items():
        with harness.cluster(1, ("durability=periodic", "limits.max-clients=12000")) as cluster:
            node = cluster.nodes[0]
            found[name] = measure(
                node["cluster_port"], node["pid"], scenario, count // (50 if options.quick else 1))
        progress(f"   {name}: {found[name]}")
    yield {"row": ROW, "scenarios": found}


def markdown(result: Result) -> list[str]:
    lines = section("Event-loop stalls", "CPU time of event-loop iterations while each data set is built and used:")
    return lines + table(["Data set", "Longest, ms", "Count over 5 ms"], 1, [
        (name, f"{found['longest_ms']:.1f}", str(found["over_5ms"])) for name, found in result["scenarios"].items()])
