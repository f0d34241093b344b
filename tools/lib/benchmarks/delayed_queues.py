"""The load of a delayed queue: each entry is added, falls due, is read, and is acknowledged."""
import re
import select
import statistics
import time
from collections.abc import Callable, Sequence
from typing import Any

import harness

from .rounds import Result

DELAY_MS = 100
# Each client has so many queues of its own, and a pipeline does one step with each of them.
PIPELINE = 16
VALUE = b"v" * 64


class Martlet:
    """Work queues. What a step reads is acknowledged by the next one."""
    STEP = re.compile(
        rb"\$\d+\r\n\d+-\d+\r\n(?:\*-1\r\n|\*1\r\n\*2\r\n\$\d+\r\n\w+\r\n\*1\r\n\*2\r\n\$\d+\r\n(\d+-\d+)\r\n"
        rb"\*2\r\n\$5\r\nfield\r\n\$64\r\n" + VALUE + rb"\r\n):([01])\r\n")

    def __init__(self, client: harness.RawClient, queues: Sequence[str]) -> None:
        self.template = b""
        for queue in queues:
            assert client.run("STREAM.SET", queue, "KEEP", "UNACKED", "GROUP", "group") == b"+OK\r\n"
            self.template += b"".join(map(harness.request, [
                ("XADD", queue, "DELAY", DELAY_MS, "*", "field", VALUE),
                ("XREADGROUP", "GROUP", "group", "one", "COUNT", 1, "STREAMS", queue, ">"),
                ("XACK", queue, "group", "ID")])).replace(b"$2\r\nID", b"$%d\r\n%b")
        self.read = [b""] * len(queues)

    def requests(self) -> bytes:
        ids = [id or b"0-0" for id in self.read]
        return self.template % tuple(part for id in ids for part in (len(id), id))

    def finish(self, steps: list[tuple[bytes, bytes]]) -> int:
        """How many entries were acknowledged."""
        for id, (_, acknowledged) in zip(self.read, steps, strict=True):
            assert acknowledged == (b"1" if id else b"0"), f"{id!r}: acknowledged {acknowledged!r} times"
        count = len(steps) - self.read.count(b"")
        self.read = [id for id, _ in steps]
        return count


class Redis:
    """The usual way: sets that are sorted by time, and a script that takes what is due."""
    TAKE = ("local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', ARGV[1], 'LIMIT', 0, 1) "
            "if #due > 0 then redis.call('ZREM', KEYS[1], unpack(due)) end return due")
    STEP = re.compile(rb":1\r\n\*(?:0|1\r\n\$74\r\n(\d{10})" + VALUE + rb")\r\n")

    def __init__(self, client: harness.RawClient, queues: Sequence[str]) -> None:
        name = client.run("SCRIPT", "LOAD", self.TAKE).split()[1]
        # A set has each member once, so a number makes them different.
        self.template = b"".join(
            harness.request(("ZADD", queue, "D" * 13, b"N" * 10 + VALUE))
            + harness.request(("EVALSHA", name, 1, queue, "T" * 13)) for queue in queues)
        self.number = 0

    def requests(self) -> bytes:
        self.number += 1
        now = time.time_ns() // 1_000_000
        return self.template.replace(b"D" * 13, b"%d" % (now + DELAY_MS)).replace(
            b"T" * 13, b"%d" % now).replace(b"N" * 10, b"%010d" % self.number)

    def finish(self, steps: list[bytes]) -> int:
        """How many entries were taken."""
        return len(steps) - steps.count(b"")


def measure(side: type[Martlet | Redis], port: int, clients: int, seconds: float, warmup: float,
            cpu_seconds: Callable[[], float]) -> Result:
    """What `martlet bench` tells of a round, for whole steps."""
    poll = select.epoll()
    # By file descriptor: the client, its workload, and when its last pipeline was sent.
    loads: dict[int, list[Any]] = {}
    times: list[float] = []
    count, measuring, end = 0, False, time.monotonic() + warmup + DELAY_MS / 1000
    try:
        for number in range(clients):
            client = harness.RawClient("127.0.0.1", port)
            queues = [f"delayed{number * PIPELINE + place:05}" for place in range(PIPELINE)]
            for queue in queues:
                client.run("DEL", queue)
            loads[client.socket.fileno()] = [client, side(client, queues), 0]
            poll.register(client.socket, select.EPOLLIN)
        for load in loads.values():
            load[2] = time.monotonic()
            load[0].send_raw(load[1].requests())
        while not measuring or time.monotonic() < end:
            if time.monotonic() >= end:
                count, measuring, times = 0, True, []
                begin, cpu, own = time.monotonic(), cpu_seconds(), time.process_time()
                end = begin + seconds
            for descriptor, _ in poll.poll(1):
                client, workload, sent = loads[descriptor]
                client.buffer += client.socket.recv(1 << 16)
                steps = side.STEP.findall(client.buffer)
                if len(steps) == PIPELINE:
                    client.buffer = b""
                    count += workload.finish(steps)
                    now = time.monotonic()
                    times.append(now - sent)
                    loads[descriptor][2] = now
                    client.send_raw(workload.requests())
                assert b"\n-" not in b"\n" + client.buffer, client.buffer
        passed = time.monotonic() - begin
        shares = statistics.quantiles(times, n=1000)
        return {"throughput": count / passed, "p50_us": shares[499] * 1e6, "p99_us": shares[989] * 1e6,
                "p99_9_us": shares[998] * 1e6, "server_cpu_s_per_million": (cpu_seconds() - cpu) / count * 1e6,
                "generator_cpu": (time.process_time() - own) / passed}
    finally:
        for client, *_ in loads.values():
            client.close()
