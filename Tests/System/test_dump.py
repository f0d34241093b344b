#!/usr/bin/env python3
"""DUMP and RESTORE: values move between redis-server and Martlet, and damaged payloads change nothing."""
import contextlib
import random
import struct

import redis

from dump_payloads import sealed
from harness import LONG, ROOT, Suite, cluster, options_of, redis_server
from key_contents import contents

suite = Suite("dump")

# Payloads without their checksums.
CORPUS = ROOT / "Tests/FuzzTests/Corpus/dump"
BAD = "Bad data format"


def refusal(client, *words):
    """The error that a command gets, or None."""
    try:
        client.execute_command(*words)
    except redis.ResponseError as error:
        return str(error)
    return None


class Drawer(random.Random):
    def text(self, longest):
        if self.random() < 0.4:
            power = self.choice((0, 3, 7, 12, 15, 23, 31, 63))
            return b"%d" % (self.choice((1, -1)) * 2**power + self.randint(-2, 2))
        # With 16378 bytes, the size of a listpack's element has two spellings.
        size = min(longest, self.choice((0, 1, 5, 30, 63, 64, 126, 4095, 4096, 16378, 16384)))
        return (self.randbytes(self.choice((1, 7, 300))) * size)[:size]

    def fill(self, client, count, longest):
        """Makes a key of each type."""
        def text():
            return self.text(longest)
        pipe = client.pipeline(transaction=False).flushall().set("string", text())
        width, ids = self.choice((15, 31, 63)), []
        for number in range(count):
            pipe.rpush("list", text()).sadd("set", text()).hset("hash", text(), text())
            pipe.sadd("integers", self.randrange(-2**width, 2**width))
            pipe.zadd("zset", {text(): self.choice((number, self.random(), -1e300, 5e-324, float("inf")))})
            ids.append(f"{number * 5000 + 1}-{self.choice((0, 200, 2**40, 2**64 - 1))}")
            pipe.xadd("stream", {"a": text(), self.choice(("b", "b", text())): text()}, id=ids[-1])
        for group in ("g", "10", "", b"\xff"):
            pipe.xgroup_create("stream", group, self.choice(("0", "0", "$")))
            for consumer in self.sample(("c", "9", b"\x80", "cc"), 3):
                pipe.xreadgroup(group, consumer, {"stream": ">"}, count=count // 4 + 1)
            pipe.xack("stream", group, self.choice(ids))
        pipe.xdel("stream", *self.sample(ids, count // 5 + 1)).execute()


@suite.test
def both_ways(ours, theirs):
    """drawn values of each type and size, dumped by one server and restored by the other, are the same"""
    drawer = Drawer(1)
    for count, longest in [(1, 5), (6, 30), (100, 30), (30, 20_000), (700, 100)] * (20 if LONG else 1):
        for source, target in ((theirs, ours), (ours, theirs)):
            drawer.fill(source, count, longest)
            for key in source.keys():
                target.restore(key, 0, source.dump(key), replace=True)
                assert contents(target, key) == contents(source, key), (key, count, source is ours)


@suite.test
def older_forms(ours, theirs):
    """the forms of earlier versions give what they give in redis-server"""
    paths = sorted(CORPUS.glob("older-*"))
    assert paths
    for path in paths:
        for client in (ours, theirs):
            client.restore("k", 0, sealed(path.read_bytes()), replace=True)
        assert contents(ours, "k") == contents(theirs, "k"), path.name


@suite.test
def newer_forms(ours, _):
    """deadlines of fields, what XNACK gave back and IDs of producers stay through RESTORE, DUMP and RESTORE"""
    for key in ("hash", "stream"):
        ours.restore(key, 0, sealed((CORPUS / f"redis-8.8-{key}").read_bytes()), replace=True)
        ours.restore(key, 0, ours.dump(key), replace=True)

    def run(line):
        return ours.execute_command(*line.split())
    assert run("HPEXPIRETIME hash FIELDS 3 a b c") == [4102444800000, -1, 4102444805000]
    assert run("XADD stream IDMP p j * a 2") == b"4102444800000-2"
    assert [entry["consumer"] for entry in ours.xpending_range("stream", "g", "-", "+", 9)] == [b"", b"c", b"d", b""]


@suite.test
def damaged(ours, theirs):
    """a damaged payload with a right checksum changes nothing, or makes a value that can be dumped and restored"""
    drawer, taken, count = random.Random(2), 0, 40_000 if LONG else 1500
    payloads = [data for path in sorted(CORPUS.iterdir()) if len(data := path.read_bytes()) > 8]
    ours.set("k", "former")
    for _ in range(count):
        data = bytearray(drawer.choice(payloads))
        for _ in range(drawer.randint(1, 2)):
            at = drawer.randrange(len(data) - 2)
            data[at:at + 1] = drawer.choice((
                b"", b"\0", b"\xff", drawer.randbytes(1), [data[at] ^ 1 << drawer.randrange(8)], [drawer.choice(data)],
                b"\x81" + struct.pack(">Q", drawer.choice((2**31, 2**63 - 1, 2**63, 2**64 - 1)))))
        if refusal(ours, "RESTORE", "k", 0, sealed(data), "REPLACE"):
            assert ours.get("k") == b"former", data.hex()
            continue
        taken += 1
        if dumped := ours.dump("k"):
            other = theirs if dumped[-10] == 10 else ours
            other.restore("again", 0, dumped, replace=True)
            assert contents(other, "again") == contents(ours, "k"), data.hex()
        ours.set("k", "former")
    assert count // 20 < taken < count // 2, taken


@suite.test
def impossible(ours, _):
    """what no command could have made is refused"""
    one, two, time = "00" * 15 + "01", "00" * 15 + "02", "00" * 8
    node = f"10{one} 1d 1d000000 0a00 0101 0001 0101 816602 0001 0201 0001 0001 817602 0401 ff"
    group = f"0f 00 00 0000 01 0167 0000 01 {one} {time} 01"
    for wrong, right in [
        ("01 00", "01 01 00"),
        ("02 02 0131 c001", "02 02 0131 c002"),
        ("04 02 0161 00 0161 00", "04 02 0161 00 0162 00"),
        ("03 02 0161 fe 0161 ff", "03 02 0161 fe 0162 ff"),
        ("05 01 00 000000000000f87f", "05 01 00 000000000000f07f"),
        ("10 09 09000000 0100 0101 ff", "14 09 09000000 0100 0101 ff"),
        ("00 00 00", "00 00"),
        ("00 c3 02 807fffffff 0061", "00 c3 02 01 0061"),
        ("00 c3 04 04 0061 2001", "00 c3 04 04 0061 2000"),
        ("00 c3 04 05 0061 2000", "00 c3 04 05 0061 4000"),
        (f"0f 01 {node} 01 0000 00", f"0f 01 {node} 01 0001 00"),
        (f"0f 02 {node} {node} 02 0002 00", f"0f 02 {node} {node.replace(one, two)} 02 0002 00"),
        (f"13 01 {node} 01 0001 0001 0000 00 00", f"13 01 {node} 01 0001 0001 0000 01 00"),
        ("0f 00 00 0000 02 0167 0000 00 00 0167 0000 00 00", "0f 00 00 0000 02 0167 0000 00 00 0168 0000 00 00"),
        (f"{group} 01 0163 {time} 00", f"{group} 01 0163 {time} 01 {one}"),
        (f"{group} 01 0163 {time} 01 {two}", f"{group} 01 0163 {time} 01 {one}"),
        (f"{group} 02 0163 {time} 01 {one} 0163 {time} 00", f"{group} 02 0163 {time} 01 {one} 0164 {time} 00"),
        (f"{group} 02 0163 {time} 01 {one} 0164 {time} 01 {one}", f"{group} 02 0163 {time} 00 0164 {time} 01 {one}"),
    ]:
        for text, expected in ((wrong, BAD), (right, None)):
            assert refusal(ours, "RESTORE", "k", 0, sealed(bytes.fromhex(text + "0a00")), "REPLACE") == expected, text


@suite.test
def nothing_is_lost(ours, _):
    """what the format can't hold gets an error"""
    stream = "XGROUP CREATE k g 0 MKSTREAM;"
    for script, word in [
        ("LOCK.ACQUIRE k me PX 60000", "type lock"), ("XADD k DELAY 600000 * a 1", "delayed"),
        (stream + "STREAM.SET k MAXLEN 2", "settings"), (stream + "STREAM.SET k GROUP g MAXPENDING 2", "work queue"),
    ]:
        for line in ["FLUSHALL", *script.split(";")]:
            ours.execute_command(*line.split())
        assert word in refusal(ours, "DUMP", "k"), script
    ours.flushall()
    assert "module" in refusal(ours, "RESTORE", "k", 0, sealed(b"\x07\x00\x00\x0a\x00"))


@suite.test
def little_makes_much(ours, theirs):
    """names that many entries share count for each of them"""
    theirs.flushall()
    theirs.config_set("stream-node-max-bytes", 0)
    for _ in range(65):
        theirs.xadd("s", {"n" * (2 << 20): 1})
    assert "128 MiB" in refusal(ours, "RESTORE", "s", 0, theirs.dump("s"), "REPLACE")


with contextlib.ExitStack() as stack:
    nodes = stack.enter_context(cluster(1, ["durability=periodic"]))
    port, _ = stack.enter_context(redis_server("--sanitize-dump-payload", "yes"))
    nodes.wait_ready()
    suite.check_all(redis.Redis(**options_of(nodes, 1), protocol=2), redis.Redis("127.0.0.1", port, protocol=2))
suite.end()
