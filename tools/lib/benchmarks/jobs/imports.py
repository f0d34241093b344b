"""CPU time of `martlet import` and `martlet restore`, beside redis-server loading the same keys."""
import os
import pathlib
import statistics
import subprocess
import time
from collections.abc import Iterator

import harness
import mixed_keys

from ..formatting import section, table
from ..options import Options
from ..rounds import Result, progress

ROW = "import"
ROWS = (ROW,)
KEYS, QUICK_KEYS = 1_000_000, 1000
LOADERS = ("redis-server", "martlet import", "martlet restore")
DATA = {"mixed": mixed_keys.FILL, "collections": mixed_keys.FILL_COLLECTIONS}
PATIENCE_SECONDS = 3600
YEAR_2100_MILLISECONDS = 4_102_444_800_000


def generate(directory: pathlib.Path, script: str, count: int) -> None:
    with harness.redis_server("--dir", str(directory)) as (port, _), harness.RawClient("127.0.0.1", port, PATIENCE_SECONDS) as client:
        for first in range(0, count, 1000):
            assert client.run("EVAL", script, 0, first, min(first + 1000, count) - 1, YEAR_2100_MILLISECONDS) == b"$-1\r\n"
        assert client.run("SAVE") == b"+OK\r\n"


def load_in_redis(directory: pathlib.Path, count: int) -> float:
    with harness.redis_server("--dir", str(directory)) as (port, _), harness.RawClient("127.0.0.1", port, PATIENCE_SECONDS) as client:
        while (size := client.run("DBSIZE")).startswith(b"-LOADING"):
            time.sleep(0.2)
        assert size == b":%d\r\n" % count
        info = dict(line.split(":", 1) for line in client.run("INFO").decode().splitlines() if ":" in line)
        return float(info["used_cpu_user"]) + float(info["used_cpu_sys"])


def run_tool(*words: object) -> float:
    process = subprocess.Popen([str(harness.MARTLET), *map(str, words), "--quiet"], stdout=subprocess.DEVNULL)
    _, process.returncode, usage = os.wait4(process.pid, 0)
    if process.returncode:
        raise SystemExit(f"martlet {words[0]} failed")
    return usage.ru_utime + usage.ru_stime


def load_in_martlet(command: str, file: pathlib.Path, count: int, backup: pathlib.Path) -> float:
    """Fills a new node, and backs it up unless `backup` exists."""
    with harness.cluster(1) as cluster:
        cluster.wait_ready()
        connect = f"--connect=127.0.0.1:{cluster.nodes[0]['cluster_port']}"
        cost = run_tool(command, file, connect)
        with harness.RawClient("127.0.0.1", cluster.nodes[0]["plain_port"]) as client:
            assert client.run("DBSIZE") == b":%d\r\n" % count
        if not backup.exists():
            run_tool("backup", connect, "--out", backup)
        return cost


def run(options: Options) -> Iterator[Result]:
    count = QUICK_KEYS if options.quick else KEYS
    progress(f"== {ROW}: import and restore of {count:,} keys")
    cases = []
    for name, script in list(DATA.items())[:1 if options.quick else None]:
        with harness.folder() as directory:
            rdb, backup = directory / "dump.rdb", directory / "backup"
            generate(directory, script, count)
            rounds = [(load_in_redis(directory, count), load_in_martlet("import", rdb, count, backup),
                       load_in_martlet("restore", backup, count, backup)) for _ in range(options.rounds)]
            cases.append({"data": name, "bytes": rdb.stat().st_size, **dict(zip(LOADERS, zip(*rounds, strict=True), strict=True))})
    yield {"row": ROW, "keys": count, "cases": cases}


def markdown(result: Result) -> list[str]:
    return [*section("Import and restore", f"CPU seconds for {result['keys']:,} keys, including verification. The node's time is not counted."),
            *table(["Data", "RDB, MB", *LOADERS], 1, [
                (case["data"], f"{case['bytes'] / 1e6:.0f}", *(f"{statistics.median(case[name]):.2f}" for name in LOADERS))
                for case in result["cases"]])]
