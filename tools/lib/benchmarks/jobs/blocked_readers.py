"""Many clients that wait for entries: what each costs, and how soon it gets what it waits for."""
import contextlib
import resource
import statistics
import time
from collections.abc import Callable, Iterator

import harness

from ..formatting import pair, section
from ..options import Options
from ..peers import EVERYSEC
from ..processes import resident_bytes
from ..rounds import Result, alternating, medians, progress

ROW = "blocked"
ROWS = (ROW,)
BLOCKED_CLIENTS, QUICK_BLOCKED_CLIENTS = 10_000, 500
SAMPLE = 2000


def resident(pid: int) -> int:
    """Bytes of the process that are in memory, once they no longer change."""
    last = None
    while True:
        now = resident_bytes(pid)
        if now == last:
            return now
        last = now
        time.sleep(0.3)


def median_of(action: Callable[[int], object], count: int = SAMPLE) -> float:
    """Microseconds, by the wall clock, one after another."""
    times = []
    for number in range(count):
        begin = time.perf_counter()
        action(number)
        times.append(time.perf_counter() - begin)
    return statistics.median(times) * 1e6


def wait_blocked(client: harness.RawClient, count: int) -> None:
    while b"blocked_clients:%d\r\n" % count not in client.run("INFO", "clients"):
        time.sleep(0.1)


def measure(port: int, pid: int, count: int) -> Result:
    """Connects `count` clients, lets all wait, and writes to some of them."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    keys = [f"wait:{number}" for number in range(count)]
    clients = []
    with harness.RawClient("127.0.0.1", port, 60) as writer:
        try:
            before = resident(pid)
            calm = median_of(lambda _: writer.run("GET", "none"))
            for key in keys:
                client = harness.RawClient("127.0.0.1", port, 60)
                clients.append(client)
                assert client.run("XGROUP", "CREATE", key, "group", "$", "MKSTREAM") == b"+OK\r\n"
            connected = resident(pid)

            def wait(number: int) -> None:
                clients[number].send("XREADGROUP", "GROUP", "group", "one", "BLOCK", 0,
                                     "STREAMS", keys[number], ">")
            for number in range(count):
                wait(number)
            wait_blocked(writer, count)
            waiting = resident(pid)
            get = median_of(lambda _: writer.run("GET", "none"))

            replies = []
            for number in range(SAMPLE):
                number %= count
                begin = time.perf_counter()
                writer.send("XADD", keys[number], "*", "field", "value")
                reply = clients[number].reply()
                replies.append(time.perf_counter() - begin)
                assert b"value" in reply and writer.reply().startswith(b"$"), reply
                wait(number)
            wait_blocked(writer, count)
        finally:
            for client in clients:
                client.close()
        wait_blocked(writer, 0)
    return {"reply_us": statistics.median(replies) * 1e6, "get_us": get, "calm_get_us": calm,
            "bytes": (waiting - before) / count, "waiting_bytes": (waiting - connected) / count}


def run(options: Options) -> Iterator[Result]:
    """Both servers, in turn: many clients in XREADGROUP BLOCK, each on a stream of its own."""
    count = QUICK_BLOCKED_CLIENTS if options.quick else BLOCKED_CLIENTS
    progress(f"== {ROW}: {count:,} clients in XREADGROUP BLOCK, each on a stream of its own: 1 node, "
             "periodic, beside redis-server, appendfsync everysec")

    @contextlib.contextmanager
    def martlet_server() -> Iterator[tuple[int, int]]:
        with harness.cluster(1, ("durability=periodic", "limits.max-clients=12000")) as cluster:
            yield cluster.nodes[0]["cluster_port"], cluster.nodes[0]["pid"]

    sides = {"martlet": martlet_server,
             "redis-server": lambda: harness.redis_server(*EVERYSEC, "--maxclients", "12000")}
    rounds: dict[str, list[Result]] = {name: [] for name in sides}
    for number in range(options.rounds):
        for name in alternating(sides, number):
            with sides[name]() as (port, pid):
                rounds[name].append(measure(port, pid, count))
        progress(f"   round {number + 1}: " + "; ".join(
            f"{name}: from XADD to the reply {each[-1]['reply_us']:.0f} us, GET "
            f"{each[-1]['get_us']:.0f} us ({each[-1]['calm_get_us']:.0f} before), "
            f"{each[-1]['bytes']:.0f} B a client, {each[-1]['waiting_bytes']:.0f} for waiting"
            for name, each in rounds.items()))
    ours, peer = map(medians, rounds.values())
    yield {"row": ROW, "clients": count, "martlet_median": ours, "peer_median": peer,
           "ratio": ours["reply_us"] / peer["reply_us"], "rounds": rounds}


def markdown(result: Result) -> list[str]:
    return section("Blocked clients", f"{result['clients']:,} clients block in `XREADGROUP`, each on its own stream. Median latency from "
                   f"`XADD` to the reader is **{pair(result, 'reply_us', '.0f')}** µs. A `GET` takes {pair(result, 'get_us', '.0f')} µs, "
                   f"or {pair(result, 'calm_get_us', '.0f')} without them. A client with its stream and group uses "
                   f"{pair(result, 'bytes', ',.0f')} bytes, of which blocking accounts for {pair(result, 'waiting_bytes', ',.0f')}.")
