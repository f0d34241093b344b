"""A new cluster places its replicas by zone before the first write."""
import collections
import contextlib
import json
import subprocess

import pytest

from harness import MARTLET, admin, end_process, folder, free_base_port, wait_until

ZONES = "aaabbbccc"
SHARD_COUNT = 9


def topology(port):
    status, body = admin({"admin_port": port}, "/topology")
    return json.loads(body) if status == 200 else {"nodes": [], "shards": []}


@pytest.mark.parametrize("seed_count, bootstrap", [(9, "auto"), (3, "manual")], ids=["all are seeds", "seeds in one zone"])
def test_nine_new_nodes_in_three_zones(seed_count, bootstrap):
    base = free_base_port()
    ports = [base + 10 + number for number in range(len(ZONES))]
    seeds = ",".join(f"127.0.1.{number + 1}:{base + 2}" for number in range(seed_count))
    with folder() as path, contextlib.ExitStack() as stack:
        for number, zone in enumerate(ZONES):
            host = f"127.0.1.{number + 1}"
            log = stack.enter_context(open(path / f"log-{number}", "wb"))
            process = subprocess.Popen(
                [MARTLET, "serve", f"--node.data-dir={path}/data-{number}", f"--node.name={zone}{number}", f"--node.zone={zone}",
                 f"--listen.plain={host}:{base}", f"--listen.cluster={host}:{base + 1}", f"--listen.peer={host}:{base + 2}",
                 f"--listen.admin=127.0.0.1:{ports[number]}", f"--cluster.seeds={seeds}", "--cluster.secret=0123456789abcdef",
                 f"--cluster.bootstrap={bootstrap}", f"--cluster.shards={SHARD_COUNT}", "--journal.segment-size=1mb",
                 # Nothing can correct the first placement.
                 "--cluster.balance=false"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            stack.callback(end_process, process)
            # A graceful stop would transfer leaderships from node to node.
            stack.callback(process.kill)
        wait_until(lambda: all(admin({"admin_port": port}, "/livez")[0] == 200 for port in ports), 30, "all nodes run")
        if bootstrap == "manual":
            subprocess.run([MARTLET, "cluster", "init", "--connect", f"127.0.0.1:{ports[0]}"], check=True, timeout=300)

        def formed():
            report = topology(ports[0])
            return len(report["nodes"]) == len(ZONES) and report["shards"] and all("leader" in shard for shard in report["shards"]) and report

        report = wait_until(formed, 60, lambda: f"all shards have leaders: {topology(ports[0]).get('problems')}")
        names = {node["id"]: node["name"] for node in report["nodes"]}
        holders = [sorted(names[replica["node"]] for replica in shard["replicas"]) for shard in report["shards"]]
        assert [[name[0] for name in shard] for shard in holders] == [["a", "b", "c"]] * SHARD_COUNT
        assert collections.Counter(name for shard in holders for name in shard) == dict.fromkeys(names.values(), 3)
        voters = sorted(node["name"][0] for node in report["nodes"] if node["role"] == "voter")
        assert voters == sorted("abc" * (seed_count // 3))
