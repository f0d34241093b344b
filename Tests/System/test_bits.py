#!/usr/bin/env python3
"""Bitmaps and HyperLogLogs on one node, beside redis-server."""
import random

from harness import LONG, RawClient, Suite, cluster, redis_server

suite = Suite("bits")

# A word in lower case is drawn by `word`.
REQUESTS = """
    SETBIT k o b; SETBIT k o b; GETBIT k o; BITCOUNT k; BITCOUNT k i i u; BITPOS k b; BITPOS k b i; BITPOS k b i i u;
    BITOP AND k k k; BITOP OR k k k; BITOP XOR k k k k; BITOP NOT k k; DEL k; GET k; GET k; BITFIELD_RO k GET t f;
    BITFIELD k OVERFLOW w SET t f n GET t f; BITFIELD k INCRBY t f n OVERFLOW w INCRBY t f n""".split(";")
DENSE, SPARSE = (b"HYLL" + bytes([form]) + bytes(10) + b"\x80" for form in (0, 1))


def word(drawer, kind):
    match kind:
        case "k":
            return f"bits{drawer.randrange(4)}"
        case "o":
            return str(drawer.randrange(400))
        case "b":
            return drawer.choice("01")
        case "i":
            return str(drawer.randint(-500, 500) // drawer.choice([1, 8]))
        case "u":
            return drawer.choice(["BIT", "BYTE"])
        case "w":
            return drawer.choice(["WRAP", "SAT", "FAIL"])
        case "t":
            return drawer.choice("iu") + str(drawer.choice([1, 63, 64, drawer.randint(2, 62)]))
        case "f":
            return drawer.choice([str(drawer.randrange(200)), f"#{drawer.randrange(5)}"])
        case "n":
            return str(drawer.randrange(-2**62, 2**63) >> drawer.randrange(64))
    return kind


def same(ours, theirs, *words):
    reply, other = ours.run(*words), theirs.run(*words)
    assert reply == other, (words[:12], reply[:200], other[:200])


def value(client, key):
    return client.run("GET", key).partition(b"\r\n")[2][:-2]


def registers(theirs, string):
    """What redis-server reads in a HyperLogLog, in the dense form."""
    theirs.run("SET", "copy", string)
    assert theirs.run("PFDEBUG", "TODENSE", "copy").startswith(b":")
    return value(theirs, "copy")[len(DENSE):]


@suite.test
def bitmaps(ours, theirs):
    """drawn requests on bitmaps get the replies of redis-server"""
    drawer = random.Random(1)
    for _ in range(50_000 if LONG else 3000):
        same(ours, theirs, *(word(drawer, kind) for kind in drawer.choice(REQUESTS).split()))


@suite.test
def newer_operations(ours, _):
    """DIFF, DIFF1, ANDOR and ONE of strings of any lengths follow their definitions"""
    drawer = random.Random(2)
    rules = {"DIFF": lambda first, others: first and not others, "DIFF1": lambda first, others: others and not first,
             "ANDOR": lambda first, others: first and others, "ONE": lambda first, others: first + others == 1}
    for _ in range(30):
        sources = {f"source{index}": drawer.randbytes(drawer.randrange(100)) for index in range(drawer.randint(2, 5))}
        for key, source in sources.items():
            ours.run("SET", key, source)
        size = max(map(len, sources.values()))
        first, *others = (int.from_bytes(source, "little") for source in sources.values())
        for name, rule in rules.items():
            expected = sum(1 << bit for bit in range(size * 8)
                           if rule(first >> bit & 1, sum(other >> bit & 1 for other in others)))
            ours.run("BITOP", name, "result", *sources)
            assert value(ours, "result") == expected.to_bytes(size, "little"), (name, sources)


@suite.test
def hyperloglogs(ours, theirs):
    """HyperLogLogs count as those of redis-server, also when the two servers exchange their values"""
    drawer = random.Random(3)
    keys = [f"log{index}" for index in range(3)]
    for most, form in ((3, SPARSE), (40, SPARSE), (2000, DENSE)):
        for _ in range(50):
            key = drawer.choice(keys)
            elements = [drawer.randbytes(drawer.randrange(20)) for _ in range(drawer.randint(1, most))]
            for words in (["PFADD", key, *elements], ["PFADD", key, elements[0]], ["PFCOUNT", key]):
                same(ours, theirs, *words)
            if drawer.random() < 0.3:
                same(ours, theirs, "PFMERGE", "merged", key)
                same(ours, theirs, "PFCOUNT", "merged", keys[0])
                for name in (key, "merged"):
                    own, other = value(ours, name), value(theirs, name)
                    assert registers(theirs, own) == registers(theirs, other)
                    ours.run("SET", name, other)
                    theirs.run("SET", name, own)
                    same(ours, theirs, "PFCOUNT", name)
        assert all(value(ours, key)[:5] == form[:5] for key in keys)


@suite.test
def high_counts(ours, theirs):
    """registers up to the highest value give the estimate of redis-server"""
    drawer = random.Random(4)
    for lowest in range(0, 47, 2):
        bits = "".join(f"{drawer.randint(lowest, 51):06b}" for _ in range(16384))
        same(ours, theirs, "SET", "high", DENSE + int(bits, 2).to_bytes(12288, "little"))
        same(ours, theirs, "PFCOUNT", "high")


@suite.test
def damaged(ours, _):
    """damaged HyperLogLogs are refused and stay as they are"""
    drawer = random.Random(5)
    for runs in [b"\x7f", b"\x7f\xfe\x83", b"\x7f\xff" * 200_000, *(drawer.randbytes(size) for size in range(60))]:
        ours.run("SET", "bad", SPARSE + runs)
        for request in ("PFADD bad a b c", "PFCOUNT bad", "PFMERGE bad"):
            assert ours.run(*request.split()).startswith(b"-INVALIDOBJ"), (request, runs[:60])
        assert value(ours, "bad") == SPARSE + runs
    for registers in (b"\x3f\0\0", b"\xf3\x3c\xcf"):
        ours.run("SET", "bad", DENSE + registers * 4096)
        assert ours.run("PFCOUNT", "bad").startswith(b"-INVALIDOBJ")


@suite.test
def watched(ours, _):
    """WATCH sees a write that changes a key, and not the same write again"""
    with RawClient("127.0.0.1", port) as watcher:
        for request in ("SETBIT seen 9 0", "SETBIT seen 9 1", "BITFIELD seen SET u4 0 3", "PFADD seenlog a"):
            for expected in (b"*-1\r\n", b"*0\r\n"):
                watcher.run("WATCH", request.split()[1])
                # With another write, it has to go through the log.
                for line in ("MULTI", "INCR other", request, "EXEC"):
                    ours.run(*line.split())
                watcher.run("MULTI")
                assert watcher.run("EXEC") == expected, request


@suite.test
def limits(ours, _):
    """what is too large is refused, and nothing is stored"""
    assert b"maximum allowed size" in ours.run("BITFIELD", "refused", "SET", "u2", str(2**32 - 1), "1")
    assert b"out of range" in ours.run("BITFIELD", "refused", "SET", "u8", f"#{2**62}", "1")
    assert ours.run("EXISTS", "refused") == b":0\r\n"


with cluster(1, ["durability=periodic"]) as nodes, redis_server() as (redis_port, _):
    port = nodes.nodes[0]["plain_port"]
    with RawClient("127.0.0.1", port) as martlet, RawClient("127.0.0.1", redis_port) as judge:
        suite.check_all(martlet, judge)
suite.end()
