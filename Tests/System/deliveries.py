"""Publishers and subscribers that record their traffic during faults, and the check of the delivery guarantee."""
import bisect
import contextlib
import dataclasses
import itertools
import socket
import threading
import time
from collections.abc import Callable, Iterable, Sequence

from harness import Closed, RawClient, request, wait_until
from messages import decode

Address = tuple[str, int]
Command = list[object]
Spawn = Callable[[Callable[[], None]], threading.Thread]

# Its shard is not the one that owns the ordinary channels.
DATABASE = 13
CHANNEL, SHARDED, EVENTS, PREFIX = "delivery", "{a}delivery", f"__keyevent@{DATABASE}__:lpush", "delivery:"
SCRIPT = "return redis.call('PUBLISH', ARGV[1], ARGV[2])"
# Each has an order of its own. A publisher alternates between the ways of sending to it.
STREAMS: dict[str, list[Callable[[str], list[Command]]]] = {
    CHANNEL: [
        lambda text: [["PUBLISH", CHANNEL, text]],
        lambda text: [["EVAL", SCRIPT, 0, CHANNEL, text]],
        lambda text: [["MULTI"], ["SET", PREFIX, text], ["PUBLISH", CHANNEL, text], ["EXEC"]],
        lambda text: [["SELECT", 0], ["EVAL", SCRIPT, 0, CHANNEL, text]],
    ],
    SHARDED: [lambda text: [["SPUBLISH", SHARDED, text]]],
    EVENTS: [lambda text: [["MULTI"], ["LPUSH", text, 1], ["DEL", text], ["EXEC"]]],
}
NEVER = float("inf")


@dataclasses.dataclass
class Message:
    stream: str
    sent: float
    acknowledged: float = NEVER


@dataclasses.dataclass
class Subscription:
    """One connection, from the confirmation of all streams."""
    address: Address
    confirmed: float = NEVER
    closed: float = NEVER
    texts: list[str] = dataclasses.field(default_factory=list)


def violations(messages: dict[str, Message], subscriptions: Iterable[Subscription]) -> list[str]:
    """The first fault of each subscription in each stream."""
    found = []
    by_time = sorted(messages, key=lambda text: messages[text].sent)
    successors: dict[str, str] = {}
    for subscription, stream in itertools.product(subscriptions, STREAMS):
        run = [text for text in subscription.texts if messages[text].stream == stream]
        seen, latest, faults = set(), 0.0, []
        for text in run:
            if text in seen:
                faults.append(f"got {text} twice")
            elif messages[text].acknowledged < latest:
                faults.append(f"got {text} after a later message")
            seen.add(text)
            latest = max(latest, messages[text].sent)
        first, end = (bisect.bisect(by_time, moment, key=lambda text: messages[text].sent) for moment in (subscription.confirmed, latest))
        for text in by_time[first:end]:
            message = messages[text]
            if message.stream == stream and message.acknowledged < latest and text not in seen:
                faults.append(f"missed the acknowledged {text}")
        faults += [f"got {second} after {one}, and another subscriber got {successors[one]}"
                   for one, second in itertools.pairwise(run) if successors.setdefault(one, second) != second]
        found += [f"a subscriber of {stream} at {subscription.address[0]}:{subscription.address[1]} {fault}" for fault in faults[:1]]
    return found


def start_thread(work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


class Traffic:
    """A subscriber and `publishers` publishers at each standalone port. All reconnect, and each subscriber first sends `greeting`."""

    def __init__(self, addresses: Sequence[Address], publishers: int = 1, pause: float = 0.02, spawn: Spawn = start_thread,
                 greeting: Sequence[Command] = ()) -> None:
        self.addresses, self.pause, self.spawn, self.greeting = addresses, pause, spawn, greeting
        self.messages: dict[str, Message] = {}
        self.subscriptions: list[Subscription] = []
        self.acknowledged_count = 0
        self.numbers = itertools.count()
        self.is_quiet, self.is_over = threading.Event(), threading.Event()
        self.sockets: dict[Address, socket.socket] = {}
        for address in addresses:
            self.repeat(self.subscribe, address, self.is_over)
        wait_until(lambda: len(self.connected()) == len(addresses), 60, "all subscriptions are confirmed")
        self.publishers = [self.repeat(self.publish, address, self.is_quiet) for address in addresses for _ in range(publishers)]

    def connected(self) -> list[Subscription]:
        return [each for each in self.subscriptions if each.confirmed < each.closed == NEVER]

    def wait_for_more(self, count: int = 200) -> None:
        goal = self.acknowledged_count + count
        wait_until(lambda: self.acknowledged_count >= goal, 60, "messages are acknowledged")

    def finish(self) -> list[str]:
        """Once the cluster is well: waits for the last messages, and returns the violations."""
        self.is_quiet.set()
        for thread in self.publishers:
            thread.join()
        # A script's message follows everything that is still in its shard's outbox.
        waiting, last, is_sent = self.connected(), set(), threading.Event()

        def send_last(client: RawClient, _: Address) -> None:
            texts = [self.send(client, stream, way) for stream, ways in STREAMS.items() for way in ways]
            if all(self.messages[text].acknowledged < NEVER for text in texts):
                last.update(texts)
                is_sent.set()
        self.repeat(send_last, self.addresses[0], is_sent)
        try:
            wait_until(lambda: is_sent.is_set() and all(each.closed < NEVER or last <= set(each.texts) for each in waiting),
                       60, "connected subscribers get the last messages")
            return violations(self.messages, self.subscriptions)
        except AssertionError as error:
            return [str(error)]
        finally:
            is_sent.set()
            self.close()

    def close(self) -> None:
        self.is_quiet.set()
        self.is_over.set()
        for connection in list(self.sockets.values()):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def repeat(self, work: Callable[[RawClient, Address], None], address: Address, until: threading.Event) -> threading.Thread:
        def loop() -> None:
            while not until.is_set():
                with contextlib.suppress(OSError, Closed), RawClient(*address, timeout=15) as client:
                    work(client, address)
                until.wait(0.1)
        return self.spawn(loop)

    def send(self, client: RawClient, stream: str, way: Callable[[str], list[Command]]) -> str:
        text = f"{PREFIX}{next(self.numbers)}"
        commands = [["SELECT", DATABASE], *way(text)]
        message = self.messages[text] = Message(stream, time.monotonic())
        client.send_raw(b"".join(map(request, commands)))
        if not any([client.reply().startswith(b"-") for _ in commands]):
            message.acknowledged = time.monotonic()
            self.acknowledged_count += 1
        return text

    def publish(self, client: RawClient, _: Address) -> None:
        for stream, way in itertools.cycle([(stream, way) for stream, ways in STREAMS.items() for way in ways]):
            if self.is_quiet.wait(self.pause):
                return
            self.send(client, stream, way)

    def subscribe(self, client: RawClient, address: Address) -> None:
        for command in [*self.greeting, ["CONFIG", "SET", "notify-keyspace-events", "El"]]:
            if client.run(*command).startswith(b"-"):
                return
        subscription = Subscription(address)
        self.subscriptions.append(subscription)
        self.sockets[address] = client.socket
        # Notices a node that has lost its power, or a close that a partition has swallowed.
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 2)
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 5)
        client.socket.settimeout(None)
        try:
            client.send_raw(request(["SUBSCRIBE", CHANNEL, EVENTS]) + request(["SSUBSCRIBE", SHARDED]))
            while isinstance(reply := decode(client.reply()), list):
                if reply[0] == "ssubscribe":
                    subscription.confirmed = time.monotonic()
                elif reply[0].endswith("message") and reply[2].startswith(PREFIX):
                    subscription.texts.append(reply[2])
        finally:
            if not self.is_over.is_set():
                subscription.closed = time.monotonic()
