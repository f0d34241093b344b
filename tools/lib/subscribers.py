"""How fast messages go from publishers to subscribers, each of which checks that it gets all of them."""
import contextlib
import resource
import select
import socket
import struct
import time
from collections.abc import Callable

import harness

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
            cpu_seconds: Callable[[], float]) -> dict[str, float]:
    """One round, with the connections spread over the ports. `cpu_seconds` gives the servers' processor time."""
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
        begin, cpu, own = time.monotonic(), cpu_seconds(), time.process_time()
        count = load.run(seconds)
        passed = time.monotonic() - begin
        return {"throughput": count / passed, "generator_cpu": (time.process_time() - own) / passed,
                "server_cpu_s_per_million": (cpu_seconds() - cpu) / (count * subscriber_count) * 1e6}
