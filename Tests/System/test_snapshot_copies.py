"""A request that makes a snapshot copy many values runs on a worker thread."""
import pathlib

import harness
import pytest
import shims
from harness import wait_until

KEYS = [f"key:{number}" for number in range(2400)]
SCRIPT = "for i = 0, ARGV[1] - 1 do redis.call('EXPIRE', 'key:' .. i, 9999) end return tonumber(ARGV[1])"
REQUESTS = {
    "command": [("DEL", *KEYS)],
    "script": [("EVAL", SCRIPT, 0, len(KEYS))],
    "short transaction": [("DEL", *KEYS[start::20]) for start in range(20)],
    "long transaction": [("EXPIRE", key, 9999) for key in KEYS],
}


def has_worker(node):
    """Worker threads start on demand."""
    return any(name.read_text() == "worker\n" for name in pathlib.Path(f"/proc/{node['pid']}/task").glob("*/comm"))


@pytest.mark.parametrize("kind", REQUESTS)
def test_copies_count_as_work(kind, tmp_path, monkeypatch):
    stall = tmp_path / "stall"
    for name, value in shims.fault("pwrite", 0, "/snapshot-00000001-", while_there=stall).items():
        monkeypatch.setenv(name, value)
    with harness.cluster(1, ("cluster.shards=1", "cluster.shards-per-node=0", "journal.snapshot-after=1gb")) as nodes:
        client = harness.client_of(nodes, 1)

        def fill():
            for start in range(24):
                client.eval("for _, key in ipairs(KEYS) do redis.call('SETRANGE', key, 7999, 'x') end", 100, *KEYS[start::24])

        def run():
            pipeline = client.pipeline(transaction="transaction" in kind)
            for words in REQUESTS[kind]:
                pipeline.execute_command(*words)
            assert sum(pipeline.execute()) == len(KEYS)

        fill()
        run()
        fill()
        stall.touch()
        try:
            client.bgsave()
            wait_until(lambda: any(nodes.path.rglob("snapshot-00000001-*.part")), 5, "the shard's snapshot begins")
            assert not has_worker(nodes.nodes[0])
            run()
            assert has_worker(nodes.nodes[0])
        finally:
            stall.unlink()
        wait_until(lambda: any(nodes.path.rglob("snapshot-00000001-*.bin")), 30, "the snapshot ends")
