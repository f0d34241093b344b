#!/usr/bin/env python3
"""Pub/sub on three nodes, with one loop a node and with two: replies, order, slow subscribers, homes that stop."""
import concurrent.futures
import contextlib
import itertools
import random
import threading
import time

from harness import CALM, ROUND_ROBIN, Suite, cluster, redis_cluster_node, redis_server, request, wait_until
from messages import Client, compare, configure, connect, databases_at, leaders, loops_of, names_at, slot, slot_leaders

suite = Suite("messages")

# Connections a, b and p are on different nodes. RESET doesn't wait for the homes, so the count of the next PUBLISH is skipped.
CHANNELS = r"""
    a SUBSCRIBE one two three; b SUBSCRIBE two two; p PUBLISH one x; p PUBLISH two y; p PUBLISH nobody z; a SUBSCRIBE one
    a UNSUBSCRIBE two unknown; p PUBLISH two y; a UNSUBSCRIBE one; a UNSUBSCRIBE; a UNSUBSCRIBE; a UNSUBSCRIBE one; p PUBLISH one x

    a PSUBSCRIBE n?ws.* [a-c]x \*; b PSUBSCRIBE *; p PUBLISH news.today x; p PUBLISH bx x; p PUBLISH dx x; p PUBLISH * x
    a PUNSUBSCRIBE [a-c]x \* unknown; p PUBLISH bx x; a PUNSUBSCRIBE; a PUNSUBSCRIBE; p PUBLISH news.today x

    a SUBSCRIBE news; a PSUBSCRIBE n*; b PSUBSCRIBE n*; p PUBLISH news x; a UNSUBSCRIBE; a UNSUBSCRIBE; p PUBLISH news y; a PUNSUBSCRIBE

    a SUBSCRIBE "" "a b\r\n\x00\xff"; p PUBLISH "" ""; p PUBLISH "a b\r\n\x00\xff" "\r\n\x00"; b PSUBSCRIBE ""; p PUBLISH "" x

    a SUBSCRIBE one; a PING; a PING text; a PING too many; a ECHO x; a CLIENT GETNAME; a PUBLISH other x; a NOSUCH; a GET
    a UNSUBSCRIBE; a ECHO x

    a SUBSCRIBE one; a PSUBSCRIBE o*; a RESET; p CLIENT REPLY SKIP; p PUBLISH one x; p PING; a ECHO x
    a SUBSCRIBE two; p PUBLISH two x; a QUIT

    a SUBSCRIBE; a PSUBSCRIBE; a SSUBSCRIBE; a PUBLISH one; a PUBLISH one x y; a SPUBLISH one; a PUBSUB; a PUBSUB NOSUCH
    a PUBSUB NUMPAT x; a PUBSUB CHANNELS x y; a PUBSUB NUMSUB; a PUBSUB SHARDNUMSUB

    a CLIENT REPLY OFF; a SUBSCRIBE one; p PUBLISH unheard x; a UNSUBSCRIBE; a CLIENT REPLY ON
"""
SHARDED = """
    a SSUBSCRIBE {t}one {t}two; b SSUBSCRIBE {t}two {t}two; p SPUBLISH {t}one x; p SPUBLISH {t}two y; p SPUBLISH {t}nobody z
    a PING; a ECHO x; a SUNSUBSCRIBE {t}two {t}unknown; p SPUBLISH {t}two y; a SUNSUBSCRIBE; a SUNSUBSCRIBE; p SPUBLISH {t}one x

    a SUBSCRIBE {t}one; a PSUBSCRIBE *; a SSUBSCRIBE {t}one; p SPUBLISH {t}one x; p PUBLISH {t}one y; a UNSUBSCRIBE
    a PUNSUBSCRIBE; a ECHO x; p SPUBLISH {t}one x; a RESET; p CLIENT REPLY SKIP; p SPUBLISH {t}one x; p PING

    a SSUBSCRIBE one two

    a EVAL "return redis.pcall('SUBSCRIBE', 'one').err ~= nil" 1 {t}key; a EVAL_RO "return redis.pcall('PUBLISH', 'one', 'x').err" 1 {t}key
"""
COUNTS = """
    a SUBSCRIBE one two; b SUBSCRIBE two; a PSUBSCRIBE x* y*; b PSUBSCRIBE x*; b SSUBSCRIBE {t}one; p PUBSUB NUMPAT
    p PUBSUB NUMSUB one two none one {t}one; p PUBSUB CHANNELS t*; p PUBSUB CHANNELS none; p PUBSUB SHARDCHANNELS
    p PUBSUB SHARDCHANNELS none; p PUBSUB SHARDNUMSUB {t}one {t}none; a UNSUBSCRIBE one; p PUBSUB CHANNELS
    a PUNSUBSCRIBE y*; p PUBSUB NUMPAT; b SUNSUBSCRIBE; p PUBSUB SHARDCHANNELS
"""
COUNTS_IN_SCRIPTS = """
    p SELECT {0}; p EVAL "return redis.call(ARGV[1], 'one', 'x')" 0 PUBLISH; a SUBSCRIBE one; b PSUBSCRIBE o*; b SSUBSCRIBE one
    p EVAL "return redis.call(ARGV[1], 'one', 'x')" 0 publish; p EVAL "return redis.call(ARGV[1], 'one', 'x')" 0 SPUBLISH
    p EVAL "return redis.call('PUBSUB', 'NUMSUB', 'one', 'two')" 0; p EVAL "return redis.call('PUBSUB', 'CHANNELS')" 0
    p MULTI; p PUBLISH one x; p PUBLISH other y; p PUBLISH two z; p EXEC; a UNSUBSCRIBE; p EVAL "return redis.call('PUBLISH','one','x')" 0
    p EVAL "return redis.call('INFO', 'cluster')" 0; p EVAL "return redis.call('INFO'):match('redis_version:(%d+).*role:master')" 0
"""
IN_RESP3 = """
    a SUBSCRIBE one; a SET key 1; p PUBLISH one x; a GET key; a MULTI; a INCR key; p PUBLISH one y; a EXEC

    a SUBSCRIBE one; a BLPOP list 0; p PUBLISH one x; p RPUSH list x

    a SUBSCRIBE one; a CLIENT REPLY OFF; p PUBLISH one x; a CLIENT REPLY ON

    a SELECT 1; a SUBSCRIBE one; p SELECT 2; p PUBLISH one x
"""


def is_nobody_subscribed(port):
    with Client(port) as client:
        return not any(client.ask("PUBSUB", what) for what in ("CHANNELS", "SHARDCHANNELS", "NUMPAT"))


def wait_for_no_subscribers(nodes, *more_ports):
    """A closed connection's subscriptions end a moment later."""
    for port in (nodes.nodes[0]["plain_port"], *more_ports):
        wait_until(lambda: is_nobody_subscribed(port), 5, "closed connections have no subscriptions")
    with connect(nodes, 1) as client:
        wait_until(lambda: not any(client.ask(command, channel, "x") for command in ("PUBLISH", "SPUBLISH")
                                   for channel in ("one", "two", "news", "", "{t}one", "{t}two")), 5, "the homes know")


def ports_of(nodes, listener, numbers):
    return {name: nodes.nodes[number - 1][f"{listener}_port"] for name, number in zip("abp", numbers, strict=True)}


@suite.test
def plain_replies(nodes):
    """on the plain listener replies and messages are redis-server's, though each client is on another node"""
    with redis_server() as (port, _):
        ports = ports_of(nodes, "plain", (1, 2, 3))
        compare("\n".join([CHANNELS, SHARDED, COUNTS]), ports, port, reset=lambda: wait_for_no_subscribers(nodes, port))
        compare(IN_RESP3, ports, port, (3,), reset=lambda: wait_for_no_subscribers(nodes, port))


@suite.test
def counts_in_scripts(nodes):
    """scripts and transactions count subscribers as redis-server does, on each node and whichever node leads their database"""
    dialogues = "\n".join(COUNTS_IN_SCRIPTS.format(databases_at(nodes, number)[0]) for number in (1, 2, 3))
    with redis_server() as (port, _):
        for numbers in ((1, 2, 3), (2, 3, 1), (3, 1, 2)):
            compare(dialogues, ports_of(nodes, "plain", numbers), port, (2,), reset=lambda: wait_for_no_subscribers(nodes, port))


@suite.test
def order_across_channels(nodes):
    """a connection's messages keep their order across channels, in pipelines, transactions and scripts"""
    script = "for i = 1, #ARGV do redis.call('PUBLISH', ARGV[i], 'x') end"
    channels = [f"across{index}" for index in range(120)]
    for number, leader in itertools.product((1, 2, 3), repeat=2):
        commands = [["SELECT", databases_at(nodes, leader)[0]]]
        for start in range(0, len(channels), 12):
            plain = [["PUBLISH", channel, "x"] for channel in channels[start:start + 9]]
            commands += [*plain[:3], ["MULTI"], *plain[3:6], ["EXEC"], *plain[6:], ["EVAL", script, 0, *channels[start + 9:start + 12]]]
        with connect(nodes, number) as publisher, connect(nodes, 2) as subscriber:
            subscriber.subscribe("across*", command="psubscribe")
            publisher.send_raw(b"".join(map(request, commands)))
            assert [subscriber.next()[2] for _ in channels] == channels


@suite.test
def cluster_replies(nodes):
    """on the cluster listener they are those of a redis-server in cluster mode"""
    with redis_cluster_node() as port:
        for dialogues, numbers in ((CHANNELS, (1, 2, 3)), (SHARDED + COUNTS, [leaders(nodes)("t")] * 3)):
            compare(dialogues, ports_of(nodes, "cluster", numbers), port, reset=lambda: wait_for_no_subscribers(nodes, port))


@suite.test
def redirections(nodes):
    """the cluster listener answers MOVED for a sharded channel of another node; both listeners have the same channels"""
    channel = names_at(nodes, 2, "moved")[0]
    with connect(nodes, 1, "cluster") as client, connect(nodes, 2, "cluster") as home, connect(nodes, 3) as plain:
        moved = f"-MOVED {slot(channel)} 127.0.0.1:{nodes.nodes[1]['cluster_port']}"
        assert [client.ask("SSUBSCRIBE", channel), client.ask("SPUBLISH", channel, "x")] == [moved, moved]
        plain.subscribe(channel, command="ssubscribe").subscribe(channel)
        assert home.ask("SPUBLISH", channel, "x") == 1 and plain.next() == ["smessage", channel, "x"]
        assert client.ask("PUBLISH", channel, "y") == 1 and plain.next() == ["message", channel, "y"]


@suite.test
def counts(nodes):
    """PUBSUB covers the cluster on the plain listener and the node on the other; INFO and CLIENT LIST cover the node"""
    wait_for_no_subscribers(nodes)
    with contextlib.ExitStack() as stack:
        for number in (1, 2, 3):
            for _ in range(number):
                subscriber = stack.enter_context(connect(nodes, number, "cluster")).subscribe("all", f"only{number}")
                subscriber.subscribe("all*", f"only{number}*", command="psubscribe")
        for number in (1, 2, 3):
            with connect(nodes, number) as plain, connect(nodes, number, "cluster") as own:
                assert plain.ask("PUBSUB", "NUMSUB", "all", "only2") == ["all", 6, "only2", 2]
                assert sorted(plain.ask("PUBSUB", "CHANNELS")) == ["all", "only1", "only2", "only3"]
                assert plain.ask("PUBSUB", "NUMPAT") == 4
                assert own.ask("PUBSUB", "NUMSUB", "all") == ["all", number]
                assert sorted(own.ask("PUBSUB", "CHANNELS")) == ["all", f"only{number}"]
                assert own.ask("PUBSUB", "NUMPAT") == 2
                # INFO counts a name once for each loop that has it.
                assert own.info("pubsub_channels") == own.info("pubsub_patterns") in (2, 2 * loops_of(nodes))
                listed = own.ask("CLIENT", "LIST", "TYPE", "pubsub").splitlines()
                assert len(listed) == number and all(" flags=P " in line and " sub=2 psub=2 " in line for line in listed), listed
                assert plain.ask("PUBLISH", "all", "x") == 12


@suite.test
def confirmed_then_published(nodes):
    """a message that is published after the confirmation arrives, whichever nodes subscribe, publish and are its home"""
    with contextlib.ExitStack() as stack:
        subscribers, publishers = ([stack.enter_context(connect(nodes, number, listener))
                                    for number in (1, 2, 3) for listener in ("plain", "cluster")] for _ in range(2))
        for index, (subscriber, publisher, _) in enumerate(itertools.product(subscribers, publishers, range(4))):
            channel, prefix = f"fresh{index}", "p" * (index % 2)
            subscriber.subscribe(channel, command=f"{prefix}subscribe")
            assert publisher.ask("PUBLISH", channel, index) == 1
            assert subscriber.next()[-2:] == [channel, str(index)]
            subscriber.subscribe(channel, command=f"{prefix}unsubscribe")
            assert publisher.ask("PUBLISH", channel, "late") == 0


@suite.test
def one_order(nodes):
    """with six publishers all subscribers get each message once and in the same order, each publisher's as it sent them"""
    batches, size = 15, 20

    def publish(name):
        with connect(nodes, name % 3 + 1, "plain" if name < 3 else "cluster") as client:
            for first in range(0, batches * size, size):
                client.send_raw(b"".join(request(["PUBLISH", "ordered", f"{name} {first + step}"]) for step in range(size)))
                assert [client.next() for _ in range(size)] == [6] * size

    with contextlib.ExitStack() as stack:
        subscribers = [stack.enter_context(connect(nodes, number)).subscribe("ordered", command=command)
                       for number in (1, 2, 3) for command in ("subscribe", "psubscribe")]
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(publish, range(6)))
        with connect(nodes, 1) as client:
            client.run("PUBLISH", "ordered", "end")
        first, *others = (list(iter(lambda: subscriber.next()[-1], "end")) for subscriber in subscribers)
    assert all(other == first for other in others), "subscribers have different orders"
    for name in range(6):
        assert [int(text[2:]) for text in first if text[0] == str(name)] == list(range(batches * size))


@suite.test_each("pipeline", "MULTI", "script")
def written_then_published(kind, nodes):
    """who gets a message reads what was written before it"""
    script = "redis.call('SET', KEYS[1], ARGV[2]) return redis.call('PUBLISH', ARGV[1], ARGV[2])"
    channels = [names_at(nodes, number, kind)[0] for number in (1, 2, 3)]
    with connect(nodes, 1) as writer, connect(nodes, 2) as subscriber, connect(nodes, 3) as reader:
        subscriber.subscribe(*channels)
        for number, (database, channel) in enumerate(itertools.product(range(16), channels)):
            both = [["SET", kind, number], ["PUBLISH", channel, number]]
            commands, last = {"pipeline": (both, 1), "MULTI": ([["MULTI"], *both, ["EXEC"]], ["OK", 1]),
                              "script": ([["EVAL", script, 1, kind, channel, number]], 1)}[kind]
            for client in (writer, reader):
                client.ok("SELECT", database)
            writer.send_raw(b"".join(map(request, commands)))
            assert subscriber.next() == ["message", channel, str(number)]
            assert reader.ask("GET", kind) == str(number)
            assert [writer.next() for _ in commands][-1] == last


@suite.test
def transactions(nodes):
    """a transaction's messages keep their order, also with what follows it; one that doesn't run has none"""
    with connect(nodes, 1) as client, connect(nodes, 2) as other, connect(nodes, 3) as subscriber:
        def transaction(*commands, end="EXEC"):
            return [client.ask(*command) for command in (["MULTI"], *commands, [end])][-1]

        for channel in (names_at(nodes, number, "multi")[0] for number in (1, 2, 3)):
            subscriber.subscribe(channel).subscribe(channel, command="ssubscribe")
            never = ["PUBLISH", channel, "never"]
            assert transaction(never, end="DISCARD") == "OK"
            assert transaction(never, ["NOSUCH"]).startswith("-EXECABORT")
            assert transaction(never, ["SUBSCRIBE", channel]).startswith("-EXECABORT")
            client.ok("WATCH", "watched")
            other.ok("SET", "watched", channel)
            assert transaction(never) is None
            assert transaction(["PUBLISH", channel, 1], ["PUBLISH", channel, 2]) == [1, 1]
            assert other.ask("PUBLISH", channel, 3) == 1
            # What a script has done before it fails stays, as in Redis.
            assert client.ask("EVAL", "redis.call('PUBLISH', ARGV[1], 4) error('no')", 0, channel).startswith("-ERR")
            assert other.ask("PUBLISH", channel, 5) == 1
            assert [subscriber.next() for _ in range(5)] == [["message", channel, text] for text in "12345"]
            assert transaction(["SPUBLISH", channel, 6]) == [1]
            assert subscriber.next() == ["smessage", channel, "6"]


@suite.test
def own_message(nodes):
    """a subscriber in RESP3 gets what it publishes itself"""
    with connect(nodes, 1, protocol=3) as client:
        for channel in (names_at(nodes, number, "own")[0] for number in (1, 2)):
            client.subscribe(channel).send("PUBLISH", channel, "x")
            assert sorted([client.next(), client.next()], key=str) == [1, ["message", channel, "x"]]


@suite.test
def only_who_listens(nodes):
    """a loop gets a message once however many of its clients subscribe, and a node without subscribers gets none"""
    wait_for_no_subscribers(nodes)
    channel = names_at(nodes, 1, "quiet")[0]
    with contextlib.ExitStack() as stack:
        listening, idle = (stack.enter_context(connect(nodes, number)) for number in (2, 3))
        subscribers = [stack.enter_context(connect(nodes, 2)).subscribe(channel) for _ in range(4)]
        stack.enter_context(connect(nodes, 3)).subscribe("another").subscribe("another*", command="psubscribe")
        before = [client.info("martlet_messages_received") for client in (listening, idle)]
        for number in range(50):
            assert idle.ask("PUBLISH", channel, number) == 4
            assert all(subscriber.next()[2] == str(number) for subscriber in subscribers)
        assert listening.info("martlet_messages_received") - before[0] in range(50, 50 * loops_of(nodes) + 1, 50)
        assert idle.info("martlet_messages_received") == before[1]


@suite.test
def large_message(nodes):
    """a message of 20 MB arrives whole, between its neighbours"""
    channel = names_at(nodes, 1, "large")[0]
    texts = [b"before", random.Random(1).randbytes(20_000_000), b"after"]
    with connect(nodes, 1) as near, connect(nodes, 2) as far, connect(nodes, 3) as publisher:
        for subscriber in (near, far):
            subscriber.subscribe(channel)
        publisher.send_raw(b"".join(request(["PUBLISH", channel, text]) for text in texts))
        assert [publisher.next() for _ in texts] == [2, 2, 2]
        expected = b"".join(request(["message", channel, text]) for text in texts)
        for subscriber in (near, far):
            with subscriber.socket.makefile("rb") as file:
                assert file.read(len(expected)) == expected, "other bytes have come"


@suite.test_each("pubsub 2mb 0 0", "pubsub 0 1mb 1")
def slow_subscriber(limit, nodes):
    """a subscriber that doesn't read is cut off without a gap, and the others on its node get everything"""
    channel, filler = names_at(nodes, 1, limit)[0], "x" * 200_000
    configure(nodes, "client-output-buffer-limit", limit)
    try:
        with connect(nodes, 2) as slow, connect(nodes, 2) as quick, connect(nodes, 3) as publisher, connect(nodes, 2) as watcher:
            slow.ok("CLIENT", "SETNAME", "slow")
            for subscriber in (slow, quick):
                subscriber.subscribe(channel)

            def publish(number):
                assert publisher.ask("PUBLISH", channel, f"{number} {filler}") in (1, 2)
                assert quick.next()[2] == f"{number} {filler}"

            # More than the limit and the buffers of both sockets together.
            for number in range(60):
                publish(number)
            wait_until(lambda: " name=slow " not in watcher.ask("CLIENT", "LIST"), 5, "the subscriber is cut off")
            publish(60)
            numbers = [int(message[2].split()[0]) for message in slow.rest()]
            assert numbers == list(range(len(numbers))) and len(numbers) < 60, numbers
    finally:
        configure(nodes, "client-output-buffer-limit", "pubsub 32mb 8mb 60")


def roles(nodes):
    """The node that owns the ordinary channels, then the others."""
    hub = slot_leaders(nodes)(0)
    return [hub, *(number for number in (1, 2, 3) if number != hub)]


class Publisher(threading.Thread):
    """Publishes 0, 1, 2 and so on through a node, and notes which of them were answered with a number."""

    def __init__(self, nodes, number, channel, command="PUBLISH", in_transaction=False):
        super().__init__(daemon=True)
        self.nodes, self.channel, self.in_transaction = nodes, channel, in_transaction
        self.accepted, self.uncertain, self.stop = [], set(), threading.Event()
        self.number, self.command = number, command
        self.database = databases_at(nodes, roles(nodes)[0])[-1] if in_transaction else 0
        self.start()

    def run(self):
        with connect(self.nodes, self.number) as client:
            client.ok("SELECT", self.database)
            for number in itertools.takewhile(lambda _: not self.stop.is_set(), itertools.count()):
                commands = [[self.command, self.channel, number]]
                if self.in_transaction:
                    commands = [["MULTI"], ["SET", "last", number], *commands, ["EXEC"]]
                reply = [client.ask(*command) for command in commands][-1]
                if not isinstance(reply, str):
                    self.accepted.append(number)
                elif reply.startswith("-UNCERTAIN"):
                    self.uncertain.add(number)
                time.sleep(0.005)

    def wait_for_more(self):
        count = len(self.accepted)
        wait_until(lambda: len(self.accepted) > count + 20, 20, f"messages for {self.channel} are accepted")

    def finish(self):
        self.wait_for_more()
        self.stop.set()
        self.join()

    def check(self, messages):
        """The messages are the accepted ones, with perhaps some uncertain ones between."""
        numbers = [int(message[-1]) for message in messages if message[-2] == self.channel]
        assert numbers == sorted(set(numbers)), f"twice or out of order: {numbers}"
        certain = [number for number in numbers if number not in self.uncertain]
        expected = self.accepted
        assert certain and certain == expected, f"{self.channel}: these differ: {sorted(set(certain) ^ set(expected))}"


def all_until_end(nodes, number, subscriber, channel, command="PUBLISH"):
    with connect(nodes, number) as client:
        assert client.ask(command, channel, "end") >= 1, f"{channel} has no subscribers"
    return list(itertools.takewhile(lambda message: message[-1] != "end", iter(subscriber.next, None)))


@suite.test
def home_is_stopped(nodes):
    """subscribers stay and miss nothing when the home gets SIGTERM, and when it takes its channels back"""
    hub, first, second = roles(nodes)
    channels = names_at(nodes, hub, "stopped", 2)
    with contextlib.ExitStack() as stack:
        subscribers = [(stack.enter_context(connect(nodes, number)).subscribe(channel, command=command), index)
                       for number, command in ((first, "subscribe"), (second, "subscribe"), (second, "psubscribe"))
                       for index, channel in enumerate(channels)]
        sharded = stack.enter_context(connect(nodes, second)).subscribe(channels[0], command="ssubscribe")
        publishers = [Publisher(nodes, first, channels[0]), Publisher(nodes, first, channels[1], in_transaction=True)]
        for publisher in publishers:
            stack.callback(publisher.stop.set)
            publisher.wait_for_more()
        nodes.restart(hub)
        nodes.wait_ready()
        nodes.wait_balanced()
        for publisher in publishers:
            publisher.finish()
        for subscriber, index in subscribers:
            publishers[index].check(all_until_end(nodes, first, subscriber, channels[index]))
        assert all_until_end(nodes, first, sharded, channels[0], "SPUBLISH") == []


@suite.test
def home_is_lost(nodes):
    """when a home is killed, or silent, subscribers stay connected and miss nothing"""
    hub, first, second = roles(nodes)
    lost, kept = names_at(nodes, hub, "lost")[0], names_at(nodes, second, "kept")[0]
    with contextlib.ExitStack() as stack:
        concerned = [stack.enter_context(connect(nodes, number)).subscribe(lost, command=command)
                     for number, command in ((first, "subscribe"), (second, "subscribe"), (second, "psubscribe"))]
        other = stack.enter_context(connect(nodes, first)).subscribe(kept, command="ssubscribe")
        publishers = [Publisher(nodes, first, lost), Publisher(nodes, first, kept, "SPUBLISH")]
        for publisher in publishers:
            stack.callback(publisher.stop.set)
            publisher.wait_for_more()
        # Each of the two clusters meets one of the faults.
        (nodes.pause if loops_of(nodes) == 1 else nodes.kill)(hub)
        stack.callback(nodes.local, "kill", hub, check=False)
        for publisher in publishers:
            publisher.finish()
        for subscriber in concerned:
            publishers[0].check(all_until_end(nodes, first, subscriber, lost))
        publishers[1].check(all_until_end(nodes, first, other, kept, "SPUBLISH"))
        again = stack.enter_context(connect(nodes, second)).subscribe(lost)
        assert all_until_end(nodes, first, again, lost) == []


for loops in (1, 2):
    suite.name = f"messages, node.loops={loops}"
    with cluster(3, [*CALM, "durability=periodic", f"node.loops={loops}", ROUND_ROBIN]) as nodes:
        nodes.hold_leaders()
        suite.check_all(nodes)
suite.end()
