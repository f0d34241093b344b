"""deploy/martlet-backup as systemd, Compose and the Helm chart run it, and what the cluster reports about backups."""
import contextlib
import json
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import redis
import yaml

import containers
import harness
from harness import MARTLET, ROOT, LocalCluster, wait_until
from kubernetes_control_plane import PROGRAMS, private_network
from mock_kubelet import expand
from test_chart import render

OBSTACLE = containers.obstacle("rclone")
pytestmark = pytest.mark.skipif(OBSTACLE is not None, reason=str(OBSTACLE))

WEED = ROOT / ".build-s3/bin/weed"
S3 = {"RCLONE_S3_PROVIDER": "Other", "RCLONE_S3_ENDPOINT": "http://127.0.0.1:8333", "RCLONE_CONFIG": "/dev/null",
      "RCLONE_S3_ACCESS_KEY_ID": "tester", "RCLONE_S3_SECRET_ACCESS_KEY": "testers-secret"}
SETTINGS = (*harness.CALM, "cluster.shards=1", "cluster.shards-per-node=0", "journal.segment-size=1mb", "journal.retention=1d",
            "journal.retention-min-free=1mb")
EARLIER = [f"martlet_200{year}0101T000000Z.backup" for year in range(3)]
UNRELATED = {"my notes", "other_20000101T000000Z.backup", "martlet_99990101T000000Z.backup"}
# Leaves only the directory $0 writable.
READ_ONLY_ROOT = """mount --bind "$0" "$0"
for d in / /tmp /var/tmp /dev/shm; do if mountpoint -q $d; then mount -o remount,bind,ro $d; fi; test ! -w $d; done
exec "$@"
"""


class Host:
    """Runs commands with a read-only root."""

    def __init__(self, path: Path) -> None:
        self.directory, self.wrappers = path / "the backups", path / "wrappers"
        self.directory.mkdir()
        self.wrappers.mkdir()
        self.path = f"{MARTLET.resolve().parent}:{ROOT / 'deploy'}:{os.environ['PATH']}"

    @contextlib.contextmanager
    def start(self, *words: str, **variables: str) -> Iterator[subprocess.Popen[str]]:
        defaults = {"PATH": f"{self.wrappers}:{self.path}", "BACKUP_DIRECTORY": str(self.directory), "BACKUP_KEEP": "2"}
        with subprocess.Popen(["unshare", "--mount", "sh", "-ec", READ_ONLY_ROOT, self.directory, *words], env=defaults | variables,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            try:
                yield process
            finally:
                process.terminate()

    def run(self, *words: str, fails: bool = False, **variables: str) -> str:
        with self.start(*words, **variables) as process:
            output = process.communicate(timeout=300)[0]
        assert bool(process.returncode) == fails, output
        return output

    def until_idle(self, *words: str, **variables: str) -> str:
        """Stops `martlet-backup every` once it sleeps."""
        output = ""
        with self.start(*words, **variables) as process:
            while "next backup in" not in output and (line := process.stdout.readline()):
                output += line
        assert process.returncode == 0, output
        return output

    @contextlib.contextmanager
    def fault(self, program: str, step: str, action: str) -> Iterator[None]:
        """Runs a shell command after each `program step`."""
        wrapper = self.wrappers / program
        wrapper.write_text(f'#!/bin/sh -e\n{shutil.which(program, path=self.path)} "$@"\n[ "$1" != {step} ] || {action}\n')
        wrapper.chmod(0o755)
        yield
        wrapper.unlink()

    def files(self) -> set[str]:
        return {file.name for file in self.directory.iterdir() if file.suffix not in (".unverified", ".last-run")}


@pytest.fixture(scope="module", autouse=True)
def network() -> Iterator[None]:
    with private_network():
        yield


@pytest.fixture(scope="module")
def nodes() -> Iterator[LocalCluster]:
    with harness.cluster(3, SETTINGS) as made:
        yield made


@pytest.fixture
def host(nodes: LocalCluster, tmp_path: Path) -> Host:
    harness.client_of(nodes, 1).execute_command("BACKUP.RECORD", 0)
    wait_until(lambda: all(last_backup(nodes, number) is None for number in (1, 2, 3)), 30, "the record is cleared")
    made = Host(tmp_path)
    for name in (*EARLIER, *UNRELATED):
        (made.directory / name).write_text("old")
    return made


@pytest.fixture(scope="module")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    if not WEED.exists() or not (PROGRAMS / "helm").exists():
        pytest.skip("needs SeaweedFS and Helm; run tools/setup --extended with micromamba")
    path = tmp_path_factory.mktemp("s3")
    (path / "users.json").write_text(json.dumps({"identities": [{"name": "tester", "actions": ["Admin"], "credentials": [
        {"accessKey": S3["RCLONE_S3_ACCESS_KEY_ID"], "secretKey": S3["RCLONE_S3_SECRET_ACCESS_KEY"]}]}]}))
    with open(path / "log", "w") as log, subprocess.Popen(
            [WEED, "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
             "-master.volumeSizeLimitMB=16", "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock", "-s3",
             "-s3.localSocket=s3.sock", "-s3.config=users.json"], cwd=path, stdout=log, stderr=log, env={}) as server:
        try:
            wait_until(lambda: harness.admin({"admin_port": 8333}, "/")[0], 120, "the S3 server answers")
            yield
        finally:
            server.kill()


def connect(nodes: LocalCluster) -> str:
    return f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"


def status(nodes: LocalCluster, *options: str) -> str:
    return subprocess.check_output([MARTLET, "cluster", "status", f"--connect=127.0.0.1:{nodes.nodes[0]['admin_port']}", *options], text=True)


def topology(nodes: LocalCluster, number: int = 1) -> Any:
    return json.loads(harness.admin(nodes.nodes[number - 1], "/topology")[1])


def last_backup(nodes: LocalCluster, number: int = 1) -> int | None:
    return topology(nodes, number)["cluster"].get("lastBackup")


def metric(nodes: LocalCluster, number: int, name: str) -> int | None:
    found = re.search(rf"(?m)^martlet_{name}\S* (\d+)", harness.admin(nodes.nodes[number - 1], "/metrics")[1].decode())
    return int(found[1]) if found else None


def compose_service(nodes: LocalCluster, **dotenv: str) -> tuple[list[str], dict[str, str]]:
    service = yaml.safe_load((ROOT / "deploy/compose.yaml").read_text())["services"]["backup"]
    variables = {name: re.sub(r"\$\{(\w+):-(.*)\}", lambda match: dotenv.get(match[1], match[2]), value)
                 for name, value in service["environment"].items() if name not in ("REDISCLI_AUTH", "BACKUP_DIRECTORY")}
    return [*service["command"], connect(nodes)], variables


def contents(nodes: LocalCluster) -> dict[tuple[int, bytes], tuple[bytes, int]]:
    clients = [redis.Redis(**harness.options_of(nodes, 1), db=number) for number in (0, 1)]
    return {(number, key): (client.dump(key), client.pexpiretime(key)) for number, client in enumerate(clients) for key in client.keys()}


def test_only_a_good_backup_prunes_and_is_recorded(nodes: LocalCluster, host: Host) -> None:
    before = host.files()
    assert "standalone port" in host.run("martlet-backup", "run", f"--connect=127.0.0.1:{nodes.nodes[0]['plain_port']}", fails=True)
    with host.fault("martlet", "backup", 'truncate -s -1 "$4"'):
        assert "can't be used" in host.run("martlet-backup", "run", connect(nodes), fails=True)
    assert host.files() == before and last_backup(nodes) is None and metric(nodes, 1, "last_backup_age_seconds") is None
    assert "last backup: none recorded" in status(nodes)

    [rule] = re.findall(r"ACL SETUSER backup .*", (ROOT / "docs/security.md").read_text())
    harness.client_of(nodes, 1).execute_command(*rule.split())
    began = int(time.time())
    host.run("martlet-backup", "run", connect(nodes), "--user=backup", REDISCLI_AUTH="PASSWORD")
    [new] = set(os.listdir(host.directory)) ^ {EARLIER[-1], *UNRELATED}
    assert b"last-backup" not in (host.directory / new).read_bytes()
    wait_until(lambda: all(last_backup(nodes, number) for number in (1, 2, 3)), 30, "every node knows the backup")
    assert began <= json.loads(status(nodes, "--json"))["cluster"]["lastBackup"] / 1000 <= time.time()


@pytest.mark.parametrize(("loss", "is_remote"), [("all keys", True), ("most data", False)])
def test_the_last_backup_before_a_data_loss_is_kept(tmp_path: Path, loss: str, is_remote: bool) -> None:
    host = Host(tmp_path)
    store = host.directory / "remote" if is_remote else host.directory
    variables = {"BACKUP_REMOTE": f":local:{store}", "RCLONE_CONFIG": "/dev/null"} if is_remote else {}
    years = iter(range(2000, 2010))
    with harness.cluster(1, ["cluster.shards=4"]) as single, harness.client_of(single, 1) as client:
        def back_up() -> tuple[str, str]:
            output = host.run("martlet-backup", "run", connect(single), **variables)
            # Names have a resolution of one second.
            name = f"martlet_{next(years)}0101T000000Z.backup"
            max(store.glob("*.backup")).rename(store / name)
            return name, output

        value = "x" * (10 if loss == "all keys" else 50_000)
        client.set("key", value)
        back_up()
        good, _ = back_up()
        client.delete("key")
        if loss == "most data":
            client.set("heartbeat", 1)
        later = [back_up() for _ in range(3)]
        assert set(os.listdir(store)) == {good, later[1][0], later[2][0]}
        assert f"warning: keeping {good}" in later[2][1]

        client.set("key", value)
        restored, output = back_up()
        assert set(os.listdir(store)) == {later[2][0], restored} and "keeping" not in output


@pytest.mark.parametrize(("name", "value"), [
    ("KEEP", "0"), ("KEEP", "-1"), ("KEEP", "7d"), ("PREFIX", ".*"), ("DIRECTORY", ""), ("DIRECTORY", "/usr"),
    ("REMOTE", "bucket/path"), ("REMOTE", "s3://bucket")])
def test_bad_variables_are_refused_by_name(nodes: LocalCluster, host: Host, name: str, value: str) -> None:
    assert f"BACKUP_{name}" in host.run("martlet-backup", "run", connect(nodes), fails=True, **{f"BACKUP_{name}": value})
    assert host.files() == {*EARLIER, *UNRELATED}


def test_help_and_out_take_no_backup(nodes: LocalCluster, host: Host) -> None:
    assert "BACKUP_KEEP" in host.run("martlet-backup", "run", "--help")
    assert "BACKUP_DIRECTORY" in host.run("martlet-backup", "run", connect(nodes), f"--out={host.directory}/other", fails=True)
    assert host.files() == {*EARLIER, *UNRELATED}


def test_a_record_needs_a_complete_backup_and_a_past_time(nodes: LocalCluster, host: Host) -> None:
    script = f"martlet backup {connect(nodes)} --out - | head -c -1 | martlet backup {connect(nodes)} --record -"
    assert "can't be used" in host.run("sh", "-c", script, fails=True)
    with nodes.connect() as client:
        for value, cause in (("-1", b"integer"), ("soon", b"integer"), (str(2**63 - 1), b"ahead")):
            assert cause in client.run("BACKUP.RECORD", value)
    assert last_backup(nodes) is None


def test_the_compose_service_retries_and_keeps_its_schedule_through_restarts(nodes: LocalCluster, host: Host) -> None:
    command, variables = compose_service(nodes)
    with host.fault("martlet", "backup", "false"):
        assert "next backup in 300 s" in host.until_idle(*command, **variables)
    assert "recorded" in host.until_idle(*command, **variables)
    assert host.until_idle(*command, **variables).startswith("next backup in")
    os.utime(host.directory / ".martlet.last-run", (time.time() - 86_401,) * 2)
    assert "recorded" in host.until_idle(*command, **variables)


def test_a_backup_returns_equal_from_s3(nodes: LocalCluster, host: Host, s3: None) -> None:
    for number in (0, 1):
        client = harness.client_of(nodes, 1, db=number)
        client.set("string", os.urandom(300_000), ex=86_400)
        client.hset("hash", mapping={"a": number, "b": 2})
        client.rpush("list", *range(100))
        client.zadd("sorted", {"a": 1.5})
        client.xadd("stream", {"a": 1})
    remote = ":s3:bucket/compose"
    host.run("rclone", "copy", str(host.directory), remote, **S3)

    def stored() -> set[str]:
        return set(host.run("rclone", "lsf", remote, **S3).splitlines())

    command, variables = compose_service(nodes, BACKUP_REMOTE=remote, BACKUP_KEEP="2", **{name[7:]: value for name, value in S3.items()})
    assert "backup failed" in host.until_idle(*command, **variables | {"RCLONE_S3_SECRET_ACCESS_KEY": "wrong"})
    with host.fault("rclone", "copyto", 'echo corrupt | rclone rcat "$3"'):
        assert "differ" in host.until_idle(*command, **variables)
    assert {name for name in stored() if not name.endswith(".unverified")} == {*EARLIER, *UNRELATED} and last_backup(nodes) is None

    assert "recorded" in host.until_idle(*command, **variables)
    [new] = stored() ^ {EARLIER[-1], *UNRELATED}
    assert host.files() == {*EARLIER, *UNRELATED}
    with harness.cluster(1, SETTINGS) as target:
        download = f"rclone cat {remote}/{new} | martlet"
        host.run("sh", "-c", f"{download} restore - {connect(target)}", TMPDIR=str(host.directory), **S3)
        assert contents(target) == contents(nodes) and len(contents(target)) == 10
        assert "another cluster" in host.run("sh", "-c", f"{download} backup --record - {connect(target)}", fails=True, **S3)
        assert last_backup(target) is None


def test_the_cronjob_records_a_backup_once_it_is_in_s3(nodes: LocalCluster, host: Host, s3: None) -> None:
    host.run("rclone", "mkdir", ":s3:bucket", **S3)
    job = render(backup={"enabled": True, "s3": {"path": "bucket/chart/", "endpoint": S3["RCLONE_S3_ENDPOINT"], "existingSecret": "s3"}})
    pod = job["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    for container in pod["initContainers"] + pod["containers"]:
        assert last_backup(nodes) is None
        variables = {entry["name"]: entry.get("value", S3.get(entry["name"])).replace("/backups", str(host.directory)) for entry in container["env"]}
        host.run(*(expand(word, variables) for word in container["command"]), container["args"][0], connect(nodes), **variables)
    assert re.fullmatch(r"store_martlet_\w+\.backup\n", host.run("rclone", "lsf", ":s3:bucket/chart", **S3))
    wait_until(lambda: last_backup(nodes), 30, "the backup is recorded")


def restart(nodes: LocalCluster, *settings: str) -> None:
    nodes.local("stop")
    state = json.loads((nodes.path / "local.json").read_text())
    state["flags"] = [flag for flag in state["flags"] if "retention" not in flag] + [f"--journal.{setting}" for setting in settings]
    (nodes.path / "local.json").write_text(json.dumps(state))
    nodes.start()


def test_the_last_backup_and_a_shrunken_window_survive_restarts(nodes: LocalCluster) -> None:
    def shrunk() -> list[bool | None]:
        return [node.get("recovery", {}).get("shrunk") for node in topology(nodes)["nodes"]]

    recorded = int(time.time()) - 30 * 3600
    harness.client_of(nodes, 2).execute_command("BACKUP.RECORD", recorded * 1000)
    wait_until(lambda: shrunk() == [False] * 3 and topology(nodes)["cluster"]["recovery"]["window"] >= 3, 30, "the window grows")
    assert "has shrunk" not in status(nodes)
    archived = time.time()
    for number in (1, 2, 3, 1, 2, 3):
        client = harness.client_of(nodes, number)
        client.set("string", number)
        client.save()
    wait_until(lambda: len({file.parents[2] for file in nodes.path.rglob("archive/*") if file.stat().st_mtime > archived}) == 3, 30,
               "every node has archived a snapshot")

    for free in ("1024gb", "1mb"):
        restart(nodes, "retention=1d", f"retention-min-free={free}")
        wait_until(lambda: shrunk() == [True] * 3, 30, "every node reports the loss")
    assert metric(nodes, 2, "recovery_window_shrunk") == 1 and metric(nodes, 2, "retention_seconds") == 86_400
    assert metric(nodes, 2, "recovery_window_seconds") <= time.time() - archived
    assert 30 * 3600 <= metric(nodes, 3, "last_backup_age_seconds") <= time.time() - recorded
    text = status(nodes)
    assert re.search(r"last backup: 30 h ago \(.*Z\); recovery window: \d+ \w+ of 24 h", text), text
    assert "WARNING: The recovery window of node-3 has shrunk" in text
    check = [MARTLET, "health", "--cluster", f"--connect=127.0.0.1:{nodes.nodes[0]['admin_port']}"]
    wait_until(lambda: subprocess.run(check, check=False).returncode == 0, 60, "the warning doesn't block a rollout")

    restart(nodes, "retention=1s", "retention-min-free=1mb")
    wait_until(lambda: shrunk() == [False] * 3, 30, "the warning ends")
    assert topology(nodes)["cluster"]["recovery"] == {"window": 1, "retention": 1, "shrunk": False}
    raised = time.time()
    restart(nodes, "retention=1d", "retention-min-free=1mb")
    assert metric(nodes, 1, "recovery_window_seconds") <= time.time() - raised + 1 and metric(nodes, 1, "recovery_window_shrunk") == 0
