"""When `martlet local` considers a node's process gone."""
import json
import pathlib
import subprocess
import sys

import harness

MAIN_THREAD_EXITS = "import ctypes, os, threading; threading.Thread(target=os.read, args=(0, 1)).start(); ctypes.CDLL(None).pthread_exit(0)"


def test_process_runs_until_its_last_thread_has_exited() -> None:
    """A killed node is in this state while the kernel frees its memory, and still holds its ports and its lock."""
    with harness.cluster(1) as nodes, subprocess.Popen([sys.executable, "-c", MAIN_THREAD_EXITS], stdin=subprocess.PIPE) as process:
        nodes.kill(1)
        harness.wait_until(lambda: ") Z " in pathlib.Path(f"/proc/{process.pid}/stat").read_text(), 30, "the main thread exits")
        file = nodes.path / "local.json"
        state = json.loads(file.read_text())
        state["nodes"][0]["pid"] = process.pid
        file.write_text(json.dumps(state))
        assert nodes.local("status")[0]["state"] == "running"
        nodes.kill(1)
        assert process.poll() == -9
