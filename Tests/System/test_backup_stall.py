"""A backup that waits for a full disk says so, and continues once there is space."""
import errno
import subprocess
from pathlib import Path

import harness
from shims import fault
from test_system_errors import Node


def test_a_stalled_backup_names_the_full_disk(tmp_path: Path) -> None:
    full = tmp_path / "full"
    variables = fault("pwrite", errno.ENOSPC, "/segment-", while_there=full)
    with Node(tmp_path, "--cluster.shards=1", variables=variables) as node:
        node.wait_for(b"+OK", "SET", "key", "1")
    full.touch()
    with Node(tmp_path, variables=variables) as node:
        harness.wait_until(lambda: b"martlet_disk:full" in node.ask("INFO", "persistence"), 30, "the disk is full")
        backup = subprocess.Popen([harness.MARTLET, "backup", "--quiet", f"--connect=127.0.0.1:{node.base}", "--out", tmp_path / "backup"],
                                  stderr=subprocess.PIPE, text=True)
        try:
            line = backup.stderr.readline()
            assert "no progress for" in line and f"the disk of 127.0.0.1:{node.base} is full" in line
            full.unlink()
            assert backup.wait(120) == 0, backup.stderr.read()
        finally:
            harness.end_process(backup)
            backup.stderr.close()
    assert "1 shard, 1 key" in subprocess.check_output([harness.MARTLET, "restore", "--verify", tmp_path / "backup"], text=True)
