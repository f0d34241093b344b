"""Random pipelines, transactions and scripts give the same replies, events and final keys with and without spread rules, also during moves.

Each pipeline runs in database 0 and in a database without rules. The clients run concurrently, but on their own keys, so all results are
determined. Requests that docs/scaling.md lists as refused are not drawn.
"""
import collections
import contextlib
import hashlib
import itertools
import random
import signal
import threading

import harness
import proxies
import pytest
from redis.crc import key_slot
from test_spread import SETTINGS, client_of, configure, connect, martlet, rules, spread

SEEDS = range(1, 21 if harness.LONG else 2)
REFERENCE = 15
FALLEN = "a token that fell"

# Runs the calls in its arguments, each preceded by its length. In a word, '?' stands for a digit taken from the previous reply.
INTERPRETER = """
local replies, at = {}, 3
for _ = 1, tonumber(ARGV[2]) do end
while at <= #ARGV do
    local words, last = {}, replies[#replies]
    for i = 1, tonumber(ARGV[at]) do words[i] = ARGV[at + i]:gsub('?', type(last) == 'number' and last < 1e6 and last % 3 or 0) end
    replies[#replies + 1] = redis[ARGV[1]](unpack(words))
    at = at + #words + 1
end
return replies
"""
NO_WRITES = "#!lua flags=no-writes" + INTERPRETER
LIBRARY = f"""#!lua name=differential
local function run(KEYS, ARGV) {INTERPRETER} end
redis.register_function('run', run)
redis.register_function{{function_name = 'read', callback = run, flags = {{'no-writes'}}}}"""
SHA = {text: hashlib.sha1(text.encode()).hexdigest() for text in (INTERPRETER, NO_WRITES)}
WRITING_FORMS = [("EVAL", INTERPRETER), ("EVALSHA", SHA[INTERPRETER]), ("FCALL", "run")]
READING_FORMS = [("EVAL_RO", INTERPRETER), ("EVALSHA_RO", SHA[INTERPRETER]), ("FCALL_RO", "read"),
                 ("EVAL", NO_WRITES), ("EVALSHA", SHA[NO_WRITES]), ("FCALL", "read")]

# By type: reads and writes. The first write usually changes its key.
# A, B and C are keys, N is a digit, ID is a new stream ID, and HOME is a pattern of keys without a rule.
COMMANDS = {
    "string": (["GET A", "STRLEN A", "MGET A B", "LCS A B"],
               ["APPEND A N", "SET A N", "INCR A", "GETDEL A", "SETNX A N", "SETRANGE A N N", "MSET A N B N", "MSETNX A N B N"]),
    "list": (["LRANGE A 0 -1", "LLEN A", "SORT_RO A BY HOME GET HOME"],
             ["RPUSH A N", "LPOP A", "LTRIM A -2 -1", "LREM A 0 N", "LMOVE A B LEFT RIGHT", "LMPOP 2 A B LEFT", "SORT A BY HOME STORE B"]),
    "hash": (["HMGET A 0 1 2", "HLEN A"], ["HINCRBY A N 1", "HSET A N N", "HDEL A N", "HEXPIRE A 9999 FIELDS 1 N", "HPERSIST A FIELDS 1 N"]),
    "set": (["SMISMEMBER A 0 1 2", "SINTERCARD 2 A B"], ["SADD A N N", "SREM A N", "SMOVE A B N", "SDIFFSTORE A B C"]),
    "zset": (["ZRANGE A 0 -1 WITHSCORES", "ZUNION 2 A B"], ["ZINCRBY A 1 N", "ZADD A N N", "ZPOPMIN A", "ZUNIONSTORE A 2 B C AGGREGATE MAX"]),
    "stream": (["XRANGE A - +", "XREAD STREAMS A B 0 0"], ["XADD A MAXLEN 3 ID field N", "XTRIM A MAXLEN N"]),
    "lock": (["EXISTS A"], ["LOCK.ACQUIRE A N PX 9999000", "LOCK.ACQUIRE A N PX 9999000 LIMIT 2", "LOCK.RELEASE A N", "DEL A"]),
}
ANY_TYPE = (["TYPE A", "EXISTS A B"], ["DEL A", "UNLINK A B", "RENAME A B", "COPY A B REPLACE", "EXPIRE A 9999", "PERSIST A"])
CONTENTS = {"string": "GET A", "list": "LRANGE A 0 -1", "hash": "HMGET A 0 1 2", "set": "SMISMEMBER A 0 1 2",
            "zset": "ZRANGE A 0 -1 WITHSCORES", "stream": "XRANGE A - +"}

# `locks` mirrors the reply: the lock's key where a fencing token is expected, a list for an array of replies, and otherwise None.
Request = collections.namedtuple("Request", "words locks", defaults=[None])


def keys_of(requests):
    return sorted({word for request in requests for word in request.words if isinstance(word, str) and ":{" in word})


class Drawer:
    """Draws one client's pipelines. Each uses a few keys and kinds of requests, so that its requests depend on each other."""

    def __init__(self, name, prefixes):
        self.name, self.random, self.ids = name, random.Random(name), itertools.count(1)
        self.places = [f"{prefix}:{{{name}.{number}}}:" for number, prefix in enumerate(prefixes)]

    def pipeline(self):
        draw = self.random
        self.chosen = draw.sample(self.places, draw.randint(2, 3))
        self.types = draw.sample(list(COMMANDS), draw.choice([1, 1, 2]))
        others = draw.sample([self.script, self.transaction, self.transaction, self.shipped, self.indirect], draw.randint(1, 2))
        # Each kind has its own share of writes.
        kinds = [(kind, draw.choice([0, 0.5, 1])) for kind in (self.plain, self.plain, *others)]
        requests = []
        for kind, share in draw.choices(kinds, k=draw.randint(1, 10)):
            drawn = kind(draw.random() < share)
            requests += [*self.changes(drawn), *drawn, *self.changes(drawn)] if draw.random() < 0.5 else drawn
        return requests

    def changes(self, requests):
        """Plain writes to the keys that the requests use. Next to them, they reveal any reordering."""
        keys = [key for key in keys_of(requests) if key.rpartition(":")[2] in self.types]
        self.random.shuffle(keys)
        return [self.fill(COMMANDS[key.rpartition(":")[2]][True][0], lambda: key) for key in keys]

    def key(self, kind):
        return self.random.choice(self.chosen) + (kind if self.random.random() < 0.97 else "string")

    def call(self, writes):
        draw = self.random
        kind = draw.choice(self.types)
        line = draw.choice((COMMANDS[kind] if draw.random() < 0.8 else ANY_TYPE)[writes])
        return self.fill(line, lambda: self.key(kind))

    def fill(self, line, key):
        values = {"N": lambda: self.random.randrange(3), "ID": lambda: next(self.ids), "HOME": lambda: f"home:{self.name}:*"}
        words = [key() if word in ("A", "B", "C") else str(values[word]()) if word in values else word for word in line.split()]
        return Request(words, words[1] if words[0] == "LOCK.ACQUIRE" else None)

    def plain(self, writes):
        return [self.call(writes)]

    def indirect(self, writes):
        """Uses the keys that patterns and scripts compute."""
        draw, place = self.random, self.random.choice(self.chosen)
        if writes:
            return [Request(["INCRBY", draw.choice([place, f"home:{self.name}:"]) + str(draw.randrange(3)), draw.randint(-9, 9)])]
        return [Request([draw.choice(["SORT", "SORT_RO"]), place + "list", "BY", draw.choice([place, f"home:{self.name}:"]) + "*"])]

    def script(self, writes, forms=None, declares_all=False):
        draw = self.random
        calls = [self.call(writes and draw.random() < 0.7) for _ in range(draw.randint(1, 3))]
        if declares_all:
            # The keys of a pattern can't be declared.
            calls = [Request(["LLEN", call.words[1]]) if call.words[0] == "SORT_RO" else call for call in calls]
        keys = keys_of(calls)
        if not declares_all:
            keys = draw.choice([keys, [], [draw.choice(keys)], [self.key("string")], [self.key("string")]])
            if draw.random() < 0.2:
                calls.append(Request(["INCR" if writes else "GET", f"{draw.choice(['cache', 'move', 'home'])}:{self.name}:?"]))
        # A long loop sends the script to a worker thread.
        options = [draw.choice(["call", "pcall"]), 500_000 if draw.random() < 0.02 else 0]
        arguments = [word for call in calls for word in (len(call.words), *call.words)]
        form = draw.choice(forms or (WRITING_FORMS if writes else READING_FORMS))
        return [Request([*form, len(keys), *keys, *options, *arguments], [call.locks for call in calls])]

    def transaction(self, writes):
        draw, queued = self.random, []
        for _ in range(draw.choice([1, 1, 2, 3])):
            is_write = writes and draw.random() < 0.7
            if draw.random() < 0.4:
                queued += self.plain(is_write)
            elif writes:
                queued += self.script(is_write, declares_all=not is_write)
            else:
                queued += self.script(False, [form for form in READING_FORMS if form[0].endswith("_RO")])
        return self.enclosed(queued, writes, 0.15)

    def shipped(self, writes):
        """A transaction without scripts, so that most of its commands run at their owners."""
        queued = [self.call(writes and self.random.random() < 0.7) for _ in range(self.random.randint(3, 8))]
        return self.enclosed(queued, writes, 0.4)

    def enclosed(self, queued, writes, watched_share):
        draw = self.random
        watch = [Request(["WATCH", self.key(draw.choice(self.types))]), self.call(writes)] if draw.random() < watched_share else []
        return [*watch, Request(["MULTI"]), *(Request(request.words) for request in queued), Request(["EXEC"], [request.locks for request in queued])]


class Connection:
    def __init__(self, port, database=0):
        self.client = harness.RawClient("127.0.0.1", port, 60)
        self.file = self.client.socket.makefile("rb")
        self.tokens = {}
        assert self.run([("SELECT", database)]) == ["+OK"]

    def close(self):
        self.file.close()
        self.client.close()

    def send(self, commands):
        self.client.send_raw(b"".join(map(harness.request, commands)))

    def reply(self):
        line = self.file.readline().decode()[:-2]
        assert line, "the connection was closed"
        if line[0] in "+-" or line in ("$-1", "*-1"):
            return line
        if line[0] == "*":
            return [self.reply() for _ in range(int(line[1:]))]
        return int(line[1:]) if line[0] == ":" else self.file.read(int(line[1:]) + 2)[:-2].decode()

    def run(self, commands):
        self.send(commands)
        return [self.reply() for _ in commands]

    def without_tokens(self, reply, locks):
        """Replaces each fencing token with its relation to the lock's highest one so far. Only a renewal may get an old token."""
        if isinstance(locks, list) and isinstance(reply, list):
            return [self.without_tokens(*pair) for pair in zip(reply, locks, strict=True)]
        if not isinstance(locks, str) or not isinstance(reply, int):
            return reply
        earlier = self.tokens.setdefault(locks, [0])
        if reply > earlier[-1]:
            earlier.append(reply)
        return f"token {earlier.index(reply)}" if reply in earlier else FALLEN

    def contents(self):
        keys = sorted(key for key in self.run([("KEYS", "*")])[0] if "ballast" not in key)
        types, lives = (self.run([(name, key) for key in keys]) for name in ("TYPE", "TTL"))
        reads = [CONTENTS.get(kind[1:], "EXISTS A").split() for kind in types]
        values = self.run([(words[0], key, *words[2:]) for key, words in zip(keys, reads, strict=True)])
        return {key: (kind, life > 0, value) for key, kind, life, value in zip(keys, types, lives, values, strict=True)}

    def events(self, markers):
        """The events by database and key, up to the markers, and until database 0 has as many as the reference."""
        events, counts, markers = {0: {}, REFERENCE: {}}, collections.Counter(), set(markers)
        with contextlib.suppress(TimeoutError):
            while markers or counts[0] < counts[REFERENCE]:
                _, _, channel, event = self.reply()
                database, key = channel.removeprefix("__keyspace@").split("__:")
                if "marker" in key:
                    markers.discard((int(database), key))
                    if not markers:
                        self.client.socket.settimeout(10)
                else:
                    events[int(database)].setdefault(key, []).append(event)
                    counts[int(database)] += 1
        assert not markers
        return events


class Comparison:
    """Each node and the proxy has a client in both databases. One node and the proxy have a subscriber."""

    def __init__(self, nodes, proxy, seed, prefixes, stack):
        def opened(port, database=0):
            return stack.enter_context(contextlib.closing(Connection(port, database)))

        ports = [*(node["plain_port"] for node in nodes.nodes), proxy.port]
        self.proxy, self.random = proxy, random.Random(seed)
        self.clients = [(Drawer(f"{seed}.{number}", prefixes), opened(port), opened(port, REFERENCE)) for number, port in enumerate(ports)]
        for _, _, reference in self.clients:
            assert reference.run([("EVAL", text, 0, "call", 0) for text in SHA]) == [[], []]
        self.subscribers = [opened(self.random.choice(ports[:-1])), opened(proxy.port)]
        for subscriber in self.subscribers:
            subscriber.run([("PSUBSCRIBE", "__keyspace@*")])
        self.differences = {"replies": [], "events": [], "final keys": []}

    @contextlib.contextmanager
    def stalled_proxy(self):
        """The proxy then finds the messages of several nodes at once, and may take them in any order. The stall is too short to break its links."""
        timer = threading.Timer(0.5, self.proxy.process.send_signal, [signal.SIGCONT])
        self.proxy.process.send_signal(signal.SIGSTOP)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            self.proxy.process.send_signal(signal.SIGCONT)

    def run_round(self):
        if self.random.random() < 0.5:
            return self.run_pipelines(self.clients)
        with self.stalled_proxy():
            self.run_pipelines(self.clients[:-1])

    def run_pipelines(self, clients):
        runs = [(drawer.pipeline(), connections) for drawer, *connections in clients]
        for pipeline, connections in runs:
            for connection in connections:
                connection.send([request.words for request in pipeline])
        for pipeline, connections in runs:
            got, expected = ([connection.without_tokens(connection.reply(), locks) for _, locks in pipeline] for connection in connections)
            assert FALLEN not in str(expected)
            if got != expected:
                self.differences["replies"].append(describe(pipeline, got, expected))

    def finish(self):
        _, tested, reference = self.clients[0]
        self.compare("final keys", tested.contents(), reference.contents())
        by_shard = {key_slot(key.encode()) // 4096: key for key in (f"cache:marker{number}" for number in range(50))}
        tested.run([("SET", key, 1) for key in by_shard.values()])
        reference.run([("SET", "marker", 1)])
        for subscriber in self.subscribers:
            events = subscriber.events([(REFERENCE, "marker"), *((0, key) for key in by_shard.values())])
            assert events[REFERENCE]
            self.compare("events", events[0], events[REFERENCE])
        report = "\n\n".join(f"{len(found)} differences in {kind}, first:\n{found[0]}" for kind, found in self.differences.items() if found)
        if report:
            pytest.fail(report, pytrace=False)

    def compare(self, kind, got, expected):
        self.differences[kind] += [f"{key}\n  got      {got.get(key)}\n  expected {expected.get(key)}"
                                   for key in sorted(got | expected) if got.get(key) != expected.get(key)]


def describe(pipeline, got, expected):
    names = {INTERPRETER: "INTERPRETER", NO_WRITES: "NO_WRITES"}
    return "\n".join(" ".join(names.get(word, str(word)) for word in request.words) + (f" -> {one}" if one == other else f"\n  got      {one}\n  expected {other}")
                     for request, one, other in zip(pipeline, got, expected, strict=True))


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, (*SETTINGS, "journal.segment-size=4mb")) as nodes:
        nodes.hold_leaders()
        spread(nodes, "--add", "cache:")
        configure(nodes, "notify-keyspace-events", "KAn")
        client_of(nodes).function_load(LIBRARY)
        yield nodes


@pytest.fixture(scope="module")
def proxy(nodes):
    with proxies.running(nodes, "proxy.timeout=60s") as proxy:
        yield proxy


@pytest.fixture
def stack(nodes):
    client_of(nodes).flushall()
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.mark.parametrize("seed", SEEDS)
def test_rules_change_no_result(nodes, proxy, stack, seed):
    comparison = Comparison(nodes, proxy, f"rules{seed}", ["home", *["cache"] * 4], stack)
    for _ in range(120):
        comparison.run_round()
    comparison.finish()


def window(nodes):
    """The hash slots that are moving: "0" without a move, and "0>0" before its first keys."""
    return rules(nodes).split()[1]


@pytest.mark.parametrize("seed", SEEDS)
def test_moves_change_no_result(nodes, proxy, stack, seed):
    # These keys make the moves last.
    client_of(nodes).mset({f"move:ballast{number}": "x" * 100 for number in range(2000)})
    comparison = Comparison(nodes, proxy, f"moves{seed}", ["home", "cache", *["move"] * 6], stack)
    for _ in range(10):
        comparison.run_round()
    move_count = round_count = 0
    while move_count < 2 or round_count < 20:
        martlet("spread", connect(nodes), "--remove" if "=move:" in rules(nodes) else "--add", "move:", "--detach")
        move_count += 1
        harness.wait_until(lambda: window(nodes) != "0>0", 30, "the first keys move")
        while window(nodes) != "0":
            comparison.run_round()
            round_count += 1
        comparison.run_round()
    comparison.finish()
