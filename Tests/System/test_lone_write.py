"""The instructions and code pages of a lone write on three `sync` nodes, counted by valgrind.

The linker packs the functions of Sources/hot-code.txt, which goes stale as they are renamed. If there are too many pages, regenerate
it with `MARTLET_TEST_REWRITE=1 Tests/System/run test_lone_write.py`, and build again.
"""
import collections
import contextlib
import pathlib
import platform
import re
import shutil
from typing import NamedTuple

import pytest

import harness
from pipelines import Connection
from test_instructions import SlowClock, node

HOT_CODE = harness.ROOT / "Sources/hot-code.txt"
REQUEST_COUNT = 60
ADDRESSES = ("--dump-instr=yes", "--compress-pos=no", "--compress-strings=no")
# For the event loop's thread: its instructions with those of the system's libraries, and the 4 KiB pages of Martlet's own code.
LIMITS = {"leader": (57_200, 85), "follower": (33_500, 75)}


class Profile(NamedTuple):
    instructions: int
    pages: int
    functions: set[str]


def read_profile(path: pathlib.Path) -> Profile:
    """Only the instructions that at least half of the requests execute; the others belong to periodic work."""
    counts: collections.Counter[tuple[bool, str, int]] = collections.Counter()
    is_own, function, previous = False, "", ""
    for line in path.read_text(errors="replace").splitlines():
        if line.startswith("ob="):
            is_own = line.endswith("/martlet")
        elif line.startswith("fn="):
            function = re.sub(r"'\d+$", "", line[3:])
        # The line after a call has the cost of the callee.
        elif line.startswith("0x") and not previous.startswith("calls=") and len(words := line.split()) > 2:
            counts[is_own, function, int(words[0], 16)] += int(words[2])
        previous = line
    hot = {place: count for place, count in counts.items() if count >= REQUEST_COUNT / 2}
    own = [(name, address) for is_own, name, address in hot if is_own]
    return Profile(sum(hot.values()) // REQUEST_COUNT, len({address >> 12 for _, address in own}), {name for name, _ in own})


def is_leader(client: Connection) -> bool:
    before = client.info("martlet_forwards")
    client.run("SET", "key", "value")
    return client.info("martlet_forwards") == before


def profiles(client, nodes, *words):
    for _ in range(REQUEST_COUNT // 2):
        client.run(*words)
    for each in nodes:
        each.control("--zero")
    for _ in range(REQUEST_COUNT):
        client.run(*words)
    return [read_profile(each.counted()[1]) for each in nodes]


def write_hot_code(found: list[Profile]) -> None:
    """Functions that the same requests use are neighbors."""
    names = {name for profile in found for name in profile.functions if name.startswith("$s")}
    ordered = sorted(names, key=lambda name: ([name not in profile.functions for profile in found], name))
    HOT_CODE.write_text("# Written by Tests/System/test_lone_write.py.\n" + "".join(f".text.{name}\n" for name in ordered))


@pytest.mark.skipif(platform.machine() != "x86_64" or not shutil.which("valgrind"), reason="the counts need valgrind on x86-64")
def test_a_lone_write_runs_few_instructions_on_few_pages():
    with harness.folder() as path, contextlib.ExitStack() as stack:
        clock, bases = SlowClock(path), [harness.free_base_port() for _ in range(3)]
        options = ("--cluster.seeds", ",".join(f"127.0.0.1:{base + 10000}" for base in bases), "--cluster.secret", "secret of the test",
                   "--cluster.bootstrap", "auto", "--cluster.balance", "false", "--raft.election-timeout", "4s", "--journal.segment-size", "16mb")
        nodes = [stack.enter_context(node(path / str(base), clock, base, *options, durability="sync", profiler_options=ADDRESSES))
                 for base in bases]
        for each in nodes:
            harness.wait_until(each.serves, 60, "all nodes serve")
        clients = {each: stack.enter_context(Connection(each.plain_port)) for each in nodes}
        clients[nodes[0]].run("CONFIG", "SET", "cluster-leader-affinity", "no")
        with clock.slowed():
            leader, follower, _ = sorted(nodes, key=lambda each: not is_leader(clients[each]))
            for each in (leader, follower):
                each.control("--instr=on")
            found = profiles(clients[leader], (leader, follower), "SET", "key", "value")
            if harness.OPTIONS.get("MARTLET_TEST_REWRITE"):
                for origin, words in ((follower, ("SET", "key", "value")), (leader, ("GET", "key")), (follower, ("GET", "key"))):
                    found += profiles(clients[origin], (leader, follower), *words)
                return write_hot_code(found)
    for (role, (instructions, pages)), profile in zip(LIMITS.items(), found, strict=True):
        print(f"{role}: {profile.instructions} instructions on {profile.pages} pages")
        assert instructions / 2 < profile.instructions <= instructions, role
        assert profile.pages <= pages, f"{role}: regenerate {HOT_CODE.name}"
