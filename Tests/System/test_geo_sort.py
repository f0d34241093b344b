#!/usr/bin/env python3
"""The commands on places and SORT, with drawn requests, beside redis-server."""
import math
import os
import random

from compare_commands import show
from harness import LONG, RawClient, Suite, cluster, redis_server

suite = Suite("geo_sort")
ROUNDS = 400 if LONG else 30


def same(clients, line):
    ours, theirs = (client.run(*line.split(" ")) for client in clients)
    assert ours == theirs, (line[:200], show(ours), show(theirs))


def some(draw, *options):
    return "".join(f" {option}" for option in options if draw.random() < 0.4)


@suite.test
def places(clients):
    """scores, digits and the order of members are Redis's, for areas from meters to the whole earth"""
    draw = random.Random(1)
    for _ in range(ROUNDS):
        east, north = draw.choice([180, draw.uniform(-180, 180)]), draw.uniform(-85, 85)
        degrees, size = 10 ** draw.uniform(-2, 2.5), draw.choice([10, 100, 700])

        def point():
            return (f"{(east + draw.uniform(-degrees, degrees) + 180) % 360 - 180} "
                    f"{draw.uniform(max(-85, north - degrees), min(85, north + degrees))}")

        def length():
            return degrees * 10 ** draw.uniform(0, 2.5)

        same(clients, "DEL g")
        same(clients, "GEOADD g " + " ".join(f"{point()} {number}" for number in range(size)))
        for _ in range(6):
            one, other, unit = draw.randrange(size), draw.randrange(size), draw.choice(["km", "mi"])
            for name in ("GEOPOS", "GEOHASH", "GEODIST", "ZMSCORE"):
                same(clients, f"{name} g {one} {other}")
            options = some(draw, "ASC", "DESC", f"COUNT {draw.randint(1, 20)}{some(draw, 'ANY')}")
            search = (f"g {draw.choice([f'FROMMEMBER {one}', f'FROMLONLAT {point()}'])} "
                      f"{draw.choice(['BYRADIUS', f'BYBOX {length()}'])} {length()} {unit}{options}")
            same(clients, f"GEOSEARCH {search}{some(draw, 'WITHDIST', 'WITHCOORD', 'WITHHASH')}")
            same(clients, f"GEORADIUS g {point()} {length()} {unit}{options}{some(draw, 'STORE d')}")
            same(clients, "ZRANGE d 0 -1 WITHSCORES")
            same(clients, f"GEOSEARCHSTORE far {search} STOREDIST")
            # The last bits of Redis's distances depend on its C library.
            stored = (client.run("ZRANGE", "far", "0", "-1", "WITHSCORES").split()[2::2] for client in clients)
            for ours, theirs in zip(*stored, strict=True):
                assert math.isclose(float(ours), float(theirs), rel_tol=1e-13), (search, ours, theirs)


@suite.test
def sorting(clients):
    """SORT answers and stores as Redis does, with patterns for strings and fields in a whole database"""
    draw = random.Random(2)
    same(clients, "MSET " + " ".join(f"w{number} {draw.randrange(40) / 4}" for number in range(0, 400, 2)))
    for number in range(0, 400, 5):
        same(clients, f"HSET h{number}x f {draw.uniform(-5, 5)}")
    for _ in range(ROUNDS):
        elements = [str(draw.randrange(400)) for _ in range(draw.choice([1, 10, 200]))]
        same(clients, "DEL l s z")
        same(clients, "RPUSH l " + " ".join(elements))
        same(clients, "SADD s " + " ".join(elements))
        same(clients, "ZADD z " + " ".join(f"{draw.random()} {element}" for element in elements))
        for _ in range(8):
            key, limit = draw.choice("lsz"), some(draw, f"LIMIT {draw.randint(-2, 12)} {draw.randint(-2, 30)}")
            # Redis defines no order for an unsorted set, nor for equal weights with ALPHA unless a whole list is sorted.
            orders = ["ASC", "ALPHA", "BY w*", "BY h*x->f", "BY nosort STORE out" if key == "s" else "BY nosort"]
            if key == "l" and not limit:
                orders += ["BY w* ALPHA", "BY h*x->f ALPHA"]
            options = some(draw, "DESC", "GET #", "GET w*", "GET h*x->f", "GET h*x", "GET w*->", "GET w2", "STORE out")
            same(clients, f"SORT {key} {draw.choice(orders)}{limit}{options}")
            same(clients, "LRANGE out 0 -1")


@suite.test
def too_much(clients):
    """a SORT that makes too many values, or too many bytes, is refused and leaves its destination alone"""
    ours = clients[0]
    ours.run("RPUSH", "ones", *["1"] * 20_000)
    ours.run("MSET", "large1", "x" * 16_000_000, "kept", "v")
    for patterns in (["GET", "#"] * 100_000, ["GET", "large*"]):
        assert b"-OOM the patterns of SORT" in ours.run("SORT", "ones", *patterns, "STORE", "kept")
        assert ours.run("GET", "kept") == b"$1\r\nv\r\n"


# Redis's ALPHA follows the locale.
os.environ["LC_ALL"] = "C"
with cluster(1) as nodes, redis_server() as (port, _):
    with RawClient("127.0.0.1", nodes.nodes[0]["plain_port"]) as martlet, RawClient("127.0.0.1", port) as judge:
        suite.check_all((martlet, judge))
suite.end()
