"""How fast messages go from publishers to subscribers, each of which checks that it gets all of them."""
import contextlib
import resource
import select
import socket
import struct
import time
from collections.abc import Callable, Iterator, Sequence

import harness

from ..formatting import pair, ratio, table
from ..load_generator import CLIENTS
from ..options import Options
from ..processes import cpu_seconds
from ..rounds import Result, alternating, medians, progress

# By row: nodes, subscribers, publishers. With 10,000 subscribers one pipeline is 16 MB already.
CASES = {"publish-1": (1, 1, CLIENTS), "publish-100": (1, 100, CLIENTS),
         "publish-10000": (1, 10_000, 1), "publish-3-nodes": (3, 100, CLIENTS)}
ROWS = tuple(CASES)
QUICK_SUBSCRIBERS = 500
PIPELINE = 16
CHANNEL, TEXT = b"channel", b"x" * 64
READ_BYTES = 1 << 18
REQUESTS: bytes = harness.request(["PUBLISH", CHANNEL, TEXT]) * PIPELINE
MESSAGE: bytes = harness.request(["message", CHANNEL, TEXT])
# Whatever one read of a subscriber gets is a part of this.
MESSAGES = MESSAGE * (READ_BYTES // len(MESSAGE) + 2)


class Load:
    """One thread for all connections. It reads all that has come before it publishes more, so no subscriber falls behind."""

    def __init__(self, poll: select.epoll, subscribers: list[socket.socket], publishers: list[socket.socket]) -> None:
        self.poll = poll
        self.subscribers = {each.fileno(): each for each in subscribers}
        self.publishers = {each.fileno(): each for each in publishers}
        self.replies = b":%d\r\n" % len(subscribers) * PIPELINE
        for descriptor in self.subscribers | self.publishers:
            poll.register(descriptor, select.EPOLLIN)

    def run(self, seconds: float) -> int:
        """Publishes for a time, and returns the number of messages once each subscriber has all of them."""
        buffer = memoryview(bytearray(READ_BYTES))
        # Bytes that each subscriber has got, and that each publisher has got of its pipeline's replies.
        got = dict.fromkeys(self.subscribers | self.publishers, 0)
        pipeline_bytes = len(MESSAGE) * PIPELINE * len(self.subscribers)
        end = time.monotonic() + seconds
        idle = list(self.publishers.values())
        count = missing_bytes = 0
        while True:
            # A server may answer before it delivers: at most two pipelines of each publisher are on their way.
            if missing_bytes <= pipeline_bytes * len(self.publishers) and time.monotonic() < end:
                for publisher in idle:
                    publisher.sendall(REQUESTS)
                count += PIPELINE * len(idle)
                missing_bytes += pipeline_bytes * len(idle)
                idle = []
            if missing_bytes <= 0 and len(idle) == len(self.publishers):
                break
            ready = self.poll.poll(60, len(got))
            assert ready, f"nothing comes; {missing_bytes} bytes of messages are missing"
            for descriptor, _ in ready:
                if subscriber := self.subscribers.get(descriptor):
                    size = subscriber.recv_into(buffer)
                    assert size, "a subscriber was disconnected"
                    assert MESSAGES.startswith(buffer[:size], got[descriptor] % len(MESSAGE)), bytes(buffer[:min(size, 200)])
                    got[descriptor] += size
                    missing_bytes -= size
                    continue
                data = self.publishers[descriptor].recv(1024)
                assert data and self.replies.startswith(data, got[descriptor]), f"PUBLISH answered {data!r}"
                got[descriptor] = (got[descriptor] + len(data)) % len(self.replies)
                if not got[descriptor]:
                    idle.append(self.publishers[descriptor])
        assert all(got[each] == count * len(MESSAGE) for each in self.subscribers), "subscribers got different numbers"
        return count


def measure(ports: list[int], subscriber_count: int, publisher_count: int, seconds: float, warmup: float,
            server_cpu: Callable[[], float]) -> dict[str, float]:
    """One round, with the connections spread over the ports. `server_cpu` gives the servers' processor time."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with contextlib.ExitStack() as stack:
        def connect(number: int) -> harness.RawClient:
            client = stack.enter_context(harness.RawClient("127.0.0.1", ports[number % len(ports)], 60))
            # With a timeout Python polls before each call. And a closed connection must not keep its port.
            client.socket.settimeout(None)
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            return client

        first = connect(0)
        harness.wait_until(lambda: first.run("PUBLISH", CHANNEL, TEXT) == b":0\r\n", 20, "the last round's subscribers are gone")
        subscribers = []
        for number in range(subscriber_count):
            subscribers.append(connect(number))
            reply = subscribers[-1].run("SUBSCRIBE", CHANNEL)
            assert reply.endswith(b":1\r\n"), reply
        load = Load(stack.enter_context(select.epoll()), [each.socket for each in subscribers],
                    [connect(number).socket for number in range(publisher_count)])
        load.run(warmup)
        begin, cpu, own = time.monotonic(), server_cpu(), time.process_time()
        count = load.run(seconds)
        passed = time.monotonic() - begin
        return {"throughput": count / passed, "generator_cpu": (time.process_time() - own) / passed,
                "server_cpu_s_per_million": (server_cpu() - cpu) / (count * subscriber_count) * 1e6}


def run_cluster(node_count: int, options: Options) -> Iterator[Result]:
    """The rows of CASES with so many nodes; redis-server is always one process."""
    chosen = {name: row for name, row in CASES.items() if row[0] == node_count and options.selects(name)}
    if not chosen:
        return
    with harness.cluster(node_count, ("limits.max-clients=12000",)) as cluster, \
            harness.redis_server("--maxclients", "12000") as (port, pid):
        cluster.wait_ready()
        if node_count == 3:
            cluster.wait_balanced()
        sides = {"martlet": ([node["plain_port"] for node in cluster.nodes], [node["pid"] for node in cluster.nodes]),
                 "redis-server": ([port], [pid])}
        for name, (_, count, publishers) in chosen.items():
            count = min(count, QUICK_SUBSCRIBERS) if options.quick else count
            progress(f"== {name}: PUBLISH, pipeline {PIPELINE}, to {count:,} subscribers, beside redis-server")
            rounds: dict[str, list[Result]] = {server: [] for server in sides}
            for number in range(options.rounds):
                for server in alternating(sides, number):
                    ports, pids = sides[server]
                    rounds[server].append(measure(
                        ports, count, publishers, options.seconds, options.warmup, lambda: cpu_seconds(pids)))
                progress(f"   round {number + 1}: " + ", ".join(
                    f"{server} {each[-1]['throughput']:>9.0f}/s" for server, each in rounds.items()))
            ours, peer = map(medians, rounds.values())
            yield {"row": name, "nodes": node_count, "subscribers": count, "publishers": publishers,
                   "martlet_median": ours, "peer_median": peer, "ratio": ours["throughput"] / peer["throughput"], "rounds": rounds}


def run(options: Options) -> Iterator[Result]:
    for node_count in (1, 3):
        yield from run_cluster(node_count, options)


def markdown(results: Sequence[Result]) -> list[str]:
    return ["", "## Pub/sub", "",
            f"`PUBLISH` of {len(TEXT)} bytes to one channel, pipeline {PIPELINE}, with clients spread over "
            "the nodes' standalone ports. The peer is one Redis without persistence. A message counts once every subscriber has "
            "verified it. CPU is seconds per million deliveries.",
            *table(["Nodes", "Subscribers", "Publishers", "Messages/s", "Ratio", "CPU"], 0, [
                (str(result["nodes"]), f"{result['subscribers']:,}", str(result["publishers"]), pair(result, "throughput", ",.0f"),
                 ratio(result), pair(result, "server_cpu_s_per_million", ".3f")) for result in results])]
