"""Backups, exports and recovery see one database while spread keys are lent and moved."""
import collections
import concurrent.futures
import contextlib
import datetime
import itertools
import os
import re
import shutil
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import harness
import pytest
import redis
import shims
from harness import wait_until
from test_spread import SETTINGS, client_of, connect, contents, martlet, rules, spread
from test_undo import ask_leader, relay, run

IDLE = {f"idle:{number}": str(number) for number in range(300)}
SKEW_MILLISECONDS = 60


class Bank:
    """Tellers that transfer amounts and rename a coin across shards. A teller's count of transactions determines all its keys."""

    def __init__(self, nodes: harness.LocalCluster) -> None:
        self.nodes = nodes
        self.counts = [0, 0]
        client_of(nodes).mset(IDLE | self.state(0, 0) | self.state(1, 0))

    @staticmethod
    def key(teller: int, kind: str, number: int) -> str:
        return f"{'cache' if number % 7 else 'home'}:{teller}:{kind}:{number % 7}"

    def state(self, teller: int, count: int) -> dict[str, str]:
        values = collections.Counter({f"count:{teller}": count, self.key(teller, "coin", count): 1})
        for step in range(count):
            values.update({self.key(teller, "account", step): -step, self.key(teller, "account", step + 3): step})
        return {key: str(value) for key, value in values.items()}

    def transfer(self, teller: int = 0, client: redis.Redis | None = None) -> None:
        step, pipeline = self.counts[teller], (client or client_of(self.nodes)).pipeline()
        pipeline.decrby(self.key(teller, "account", step), step).incrby(self.key(teller, "account", step + 3), step)
        pipeline.rename(self.key(teller, "coin", step), self.key(teller, "coin", step + 1)).incr(f"count:{teller}").execute()
        self.counts[teller] += 1

    def await_transfers(self, count: int) -> None:
        goal = sum(self.counts) + count
        wait_until(lambda: sum(self.counts) >= goal, 60, "the tellers make progress")

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        closed = threading.Event()

        def work(teller: int) -> None:
            client = client_of(self.nodes, teller + 1)
            while not closed.wait(0.005):
                self.transfer(teller, client)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            tellers = [pool.submit(work, teller) for teller in (0, 1)]
            try:
                self.await_transfers(10)
                yield
            finally:
                closed.set()
                for teller in tellers:
                    teller.result()

    def check(self, found: dict[str, str], acknowledged: list[int]) -> None:
        counts = [int(found[f"count:{teller}"]) for teller in (0, 1)]
        assert found == IDLE | self.state(0, counts[0]) | self.state(1, counts[1])
        assert counts[0] >= acknowledged[0] and counts[1] >= acknowledged[1]


def load(path: Path) -> dict[str, str]:
    """The keys of a backup or an RDB file, by way of Redis, which aborts on a duplicate."""
    if path.suffix != ".rdb":
        martlet("export", path, "--out", path := path.with_suffix(".rdb"))
    with harness.redis_server("--dir", str(path.parent), "--dbfilename", path.name) as (port, _):
        with harness.RawClient("127.0.0.1", port) as connection:
            wait_until(lambda: connection.run("PING") == b"+PONG\r\n", 30, "Redis has loaded the file")
        return contents(redis.Redis("127.0.0.1", port, decode_responses=True))


def data_until_now(nodes: harness.LocalCluster) -> list[Path]:
    data = [nodes.path / f"node-{number}/data" for number in (1, 2, 3)]
    now = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(milliseconds=SKEW_MILLISECONDS)).isoformat()

    def is_recorded() -> bool:
        time.sleep(0.5)
        return any(end > now for end in re.findall(r"recoverable from .* to (\S+)", martlet("recover", *data)))
    wait_until(is_recorded, 60, "the history of every shard reaches the present")
    return data


@pytest.fixture(scope="module")
def nodes() -> Iterator[harness.LocalCluster]:
    """One node's clock is ahead of the home shard's leader, and one behind."""
    with harness.cluster(3, (*SETTINGS, "journal.segment-size=4mb", "journal.retention=1d", "journal.retention-min-free=1mb")) as nodes:
        library, source = nodes.path / "clock.so", Path(__file__).resolve().parents[2] / "tools/lib/partitions/clock.c"
        subprocess.run([next(filter(shutil.which, shims.COMPILERS)), "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
        for number, sign in zip({1, 2, 3} - {ask_leader(nodes, ["BACKUP.SHARD", 0])[0]}, (1, -1), strict=True):
            clock = nodes.path / f"clock-{number}"
            clock.write_bytes(struct.pack("=q", sign * SKEW_MILLISECONDS * 1_000_000))
            with mock.patch.dict(os.environ, LD_PRELOAD=str(library), CLOCK_FILE=str(clock)):
                nodes.restart(number)
        for number in (1, 2, 3):
            nodes.wait_leads(number)
        spread(nodes, "--add", "cache:")
        yield nodes


@pytest.fixture
def bank(nodes: harness.LocalCluster) -> Bank:
    client_of(nodes).flushdb()
    return Bank(nodes)


@pytest.fixture(scope="module")
def single_node() -> Iterator[harness.LocalCluster]:
    with harness.cluster(1, SETTINGS) as nodes:
        spread(nodes, "--add", "cache:")
        yield nodes


@pytest.fixture
def single(single_node: harness.LocalCluster) -> harness.LocalCluster:
    """A relay reaches only leaders, and these never change."""
    client_of(single_node).flushdb()
    return single_node


def test_a_borrowed_rate_limit_frees_up_exactly_when_its_key_expires(nodes: harness.LocalCluster) -> None:
    client = client_of(nodes)
    keys = (f"cache:limit:{number}" for number in itertools.count())

    def is_shifted(key: str) -> bool:
        take = ("RATE.LIMIT", key, 9, 3_600_000, "COST", 1)
        look = (*take[:-1], 0)
        client.execute_command(*take)
        deadline = client.pexpiretime(key)
        borrowed = client.pipeline().pttl(key).execute_command(*look).pexpiretime(key).execute_command(*take).eval("return 1", 1, "home").execute()
        returned = client.pipeline().pttl(key).execute_command(*look).delete(key).execute()
        assert borrowed[0] == borrowed[1][3] and returned[0] == returned[1][3]
        return borrowed[2] != deadline

    wait_until(lambda: is_shifted(next(keys)), 60, "the shards' clocks have drifted apart")


def test_recovery_under_transfers_a_move_and_clock_skew(nodes: harness.LocalCluster, bank: Bank, tmp_path: Path) -> None:
    points = []
    with bank.running():
        # Recovery is only as exact as the clocks.
        acknowledged = list(bank.counts)
        time.sleep(0.5)
        martlet("spread", connect(nodes), "--add", "idle:", "--detach")
        while not points or "=idle:" not in rules(nodes):
            bank.await_transfers(3)
            points.append(time.time_ns() // 1_000_000)
    # Otherwise the slow clock would date its shard's flush before the last point.
    data_until_now(nodes)
    client_of(nodes).flushdb()
    data = data_until_now(nodes)
    for point in points[-4:]:
        martlet("recover", *data, "--to", point, "--out", tmp_path / str(point))
        bank.check(load(tmp_path / str(point)), acknowledged)
    flush = max(word for word in martlet("recover", *data).split() if word.endswith("/db0"))
    martlet("recover", *data, "--before-flush", flush, "--out", tmp_path / "undo")
    martlet("spread", connect(nodes), "--remove", "idle:", "--detach")
    martlet("restore", tmp_path / "undo", connect(nodes), "--keep-existing")
    wait_until(lambda: "idle:" not in rules(nodes), 60, "the move ends")
    bank.check(contents(client_of(nodes)), bank.counts)


def test_concurrent_readers_under_transfers(nodes: harness.LocalCluster, bank: Bank, tmp_path: Path) -> None:
    sync = ["redis-cli", "-p", str(nodes.nodes[1]["plain_port"]), "--rdb", tmp_path / "sync.rdb"]
    with bank.running(), concurrent.futures.ThreadPoolExecutor() as pool:
        acknowledged = list(bank.counts)
        readers = [pool.submit(martlet, "export", connect(nodes), "--out", tmp_path / "export.rdb"),
                   pool.submit(subprocess.run, sync, check=True, timeout=300)]
        martlet("backup", connect(nodes), "--out", tmp_path / "backup")
        for reader in readers:
            reader.result()
    for name in ("backup", "export.rdb", "sync.rdb"):
        bank.check(load(tmp_path / name), acknowledged)


def test_pinned_snapshots_outlast_a_move_and_later_snapshots(single: harness.LocalCluster, tmp_path: Path) -> None:
    bank = Bank(single)

    def interfere(words: list[bytes], _: int) -> None:
        if words[0] == b"BACKUP.READ" and not any(bank.counts):
            bank.transfer()
            wait_until(lambda: "=idle:" in rules(single), 60, "the move ends")
            martlet("backup", connect(single), "--out", tmp_path / "later")

    martlet("spread", connect(single), "--add", "idle:", "--detach")
    wait_until(lambda: " 0>0 " not in rules(single), 60, "the move begins")
    with relay(single, interfere) as option:
        (tmp_path / "backup").write_bytes(run("backup", option, "--out", "-").stdout)
    expected = IDLE | bank.state(0, 0) | bank.state(1, 0)
    assert load(tmp_path / "backup") == expected
    wait_until(lambda: len(list(single.path.rglob("snap*.bin"))) in (4, 5), 60, "the superseded files are removed")
    with harness.cluster(1, ("cluster.shards=3", "cluster.shards-per-node=0")) as target:
        martlet("restore", tmp_path / "backup", connect(target))
        assert rules(target).endswith(" 0 =cache: =idle:") and contents(client_of(target)) == expected


@pytest.mark.parametrize(("is_piped", "has_loan"), [(False, True), (True, False), (True, True)])
def test_a_restart_loses_the_pins(single: harness.LocalCluster, tmp_path: Path, is_piped: bool, has_loan: bool) -> None:
    bank, restarted, path = Bank(single), threading.Event(), tmp_path / "backup"

    def interfere(words: list[bytes], _: int) -> None:
        if words[:2] == [b"BACKUP.READ", b"4096"] and not restarted.is_set():
            restarted.set()
            single.restart(1)
            for _ in range(7 * has_loan):
                bank.transfer()
            martlet("backup", connect(single), "--out", tmp_path / "later")

    with relay(single, interfere) as option:
        done = run("backup", option, "--out", "-" if is_piped else path, status=69 if is_piped and has_loan else 0)
    if is_piped:
        path.write_bytes(done.stdout)
    if done.returncode:
        assert b"lost its snapshot, and spread keys have changed shards" in done.stderr
        martlet("restore", "--verify", path, succeeds=False)
    else:
        bank.check(load(path), bank.counts)


def test_a_lapsed_hold_is_repeated(single: harness.LocalCluster, tmp_path: Path) -> None:
    bank = Bank(single)

    def interfere(words: list[bytes], _: int) -> None:
        if words[1:3] == [b"0", b"PIN"] and not any(bank.counts):
            for _ in range(7):
                bank.transfer()

    with relay(single, interfere) as option:
        martlet("backup", option, "--out", tmp_path / "backup")
    bank.check(load(tmp_path / "backup"), [7, 0])


@pytest.mark.parametrize(("prefix", "reader", "writer"), [("a:", "backup", "restore --keep-existing"), ("b:", "export", "import")])
def test_a_key_moves_between_its_parts(single: harness.LocalCluster, tmp_path: Path, prefix: str, reader: str, writer: str) -> None:
    client, large = client_of(single), [f"{number:04}" * 250 for number in range(900)]
    client.rpush(prefix + "{a}", *large)
    martlet(reader, connect(single), "--out", tmp_path / "file")
    client.flushdb()

    def interfere(words: list[bytes], _: int) -> None:
        if words[:2] == [b"BACKUP.WRITE", b"0"] and prefix not in rules(single):
            spread(single, "--add", prefix)

    with relay(single, interfere) as option:
        martlet(*writer.split(), tmp_path / "file", option)
    assert prefix in rules(single) and client.lrange(prefix + "{a}", 0, -1) == large and client.dbsize() == 1


@pytest.mark.parametrize(("words", "error"), [("0 PIN", b"syntax"), ("0 PIN x 1", b"not an integer"), ("0 HOLD 1 9000", b"at most 5000 ms"),
                                              ("9000 HOLD 1 10", b"for slot 0")])
def test_bad_options_are_refused(single: harness.LocalCluster, words: str, error: bytes) -> None:
    assert error in ask_leader(single, ["BACKUP.SHARD", *words.split()])[1]
