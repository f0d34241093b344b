"""SAVE and BGSAVE write the RDB file of a node that was started like redis-server."""
import contextlib
import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis

import harness
import proxies
from harness import RawClient, client_of, wait_until
from test_redis_server import connect, run, run_redis, running


@pytest.fixture
def port(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> int:
    monkeypatch.chdir(tmp_path)
    return harness.free_base_port()


@contextlib.contextmanager
def redis_on(file: Path) -> Iterator[int]:
    with harness.redis_server("--dir", str(file.absolute().parent), "--dbfilename", file.name) as (port, _):
        wait_until(lambda: not connect(port).info("persistence")["loading"], 10, "Redis loads the file")
        yield port


def test_backup_job(port: int) -> None:
    def client(db: int = 0) -> redis.Redis:
        """Each is a new connection, as with redis-cli, so the event loops take turns."""
        return connect(port, username="job", password="s3cret", db=db)

    with running(f"redis-server --port {port} --dir data --dbfilename x.rdb --user default off --user job on >s3cret ~* +@all "
                 f"--node.loops 2 --cluster.shards 2 --{harness.ROUND_ROBIN}"):
        file = Path(*client().config_get("dir", "dbfilename").values())
        assert file == Path("data/x.rdb").absolute()
        for count, value in enumerate(("x" * 5_000_000, "second"), 1):
            assert client().set("key", value) and client(15).rpush("jobs", count)
            assert client().info()["rdb_changes_since_last_save"] == 2
            before = client().lastsave()
            assert client().bgsave(schedule=False)
            wait_until(lambda: client().lastsave() > before, 20, "LASTSAVE rises")  # noqa: B023
            with redis_on(file) as loaded:
                assert connect(loaded).get("key") == value and connect(loaded, db=15).llen("jobs") == count
            assert client().info().items() >= {
                "rdb_changes_since_last_save": 0, "rdb_bgsave_in_progress": 0, "rdb_last_bgsave_status": "ok", "rdb_saves": count,
                "rdb_last_save_time": client().lastsave().timestamp(), "martlet_rdb_enabled": 1}.items()
        assert client().lastsave().timestamp() <= time.time()
        for name in ("dir", "dbfilename"):
            with pytest.raises(redis.ResponseError, match="protected"):
                client().config_set(name, "other")
    status, text = run("redis-server --dbfilename ../x.rdb --check")
    assert status == 78 and "without a directory" in text


def test_queued_saves_and_restarts(port: int) -> None:
    line = f"redis-server --port {port} --node.loops 1"
    with running(line), RawClient("127.0.0.1", port, 120) as raw:
        raw.send_raw(b"BGSAVE\r\nBGSAVE\r\nBGSAVE SCHEDULE\r\nINFO persistence\r\nSET key saved\r\nHSETEX h EX 9999 FIELDS 1 f v\r\nSAVE\r\n")
        assert [raw.reply() for _ in range(3)] == [
            b"+Background saving started\r\n", b"-ERR Background save already in progress\r\n", b"+Background saving scheduled\r\n"]
        assert b"rdb_bgsave_in_progress:1" in raw.reply()
        assert [raw.reply() for _ in range(3)][-1] == b"+OK\r\n"
        assert connect(port).set("key", "newer")
    with running(line):
        assert connect(port).get("key") == "newer"
    shutil.rmtree("martlet-data")
    with running(line):
        client = connect(port)
        assert client.get("key") == "saved" and client.httl("h", "f")[0] > 0
        assert client.config_set("redis-version", "7.0.15") and client.save()
        assert Path("dump.rdb").read_bytes().startswith(b"REDIS0010") and client.info()["martlet_rdb_last_losses"] == 1
    assert not Path("dump.rdb.not-loaded").exists()


def test_a_file_that_was_copied_back_is_reported_and_kept(port: int) -> None:
    line, file, kept = f"redis-server --port {port} --cluster.shards 1", Path("dump.rdb"), Path("dump.rdb.not-loaded")
    with running(line):
        client = connect(port)
        assert client.set("key", "old") and client.save()
        backup = file.read_bytes()
        assert client.set("key", "new") and client.save()
    with running(line):
        assert connect(port).save() and not kept.exists() and "not loaded" not in Path("redis-server.log").read_text()
    file.write_bytes(backup)
    with running(line):
        client = connect(port)
        assert client.get("key") == "new" and "dump.rdb is not loaded" in Path("redis-server.log").read_text()
        assert client.save() and client.save()
        assert kept.read_bytes() == backup != file.read_bytes()


def test_saves_keep_each_file_that_redis_writes_meanwhile(port: int) -> None:
    with running(f"redis-server --port {port} --dir data"):
        written = []
        for balance in (100, 250):
            run_redis(balance)
            written.append(Path("data/dump.rdb").read_bytes())
            assert connect(port).save()
    assert [Path("data", name).read_bytes() for name in ("dump.rdb.not-loaded", "dump.rdb.not-loaded.2")] == written


def image_command(**variables: str) -> str:
    """The arguments with which the image starts the program when it has no command."""
    Path("bin").mkdir(exist_ok=True)
    Path("bin/martlet").write_text('#!/bin/sh\necho "$@"\n')
    Path("bin/martlet").chmod(0o755)
    command = json.loads((harness.ROOT / "deploy/Containerfile").read_text().rpartition("\nCMD ")[2])
    return subprocess.check_output(["/bin/sh", harness.ROOT / "deploy/entrypoint", *command], text=True, timeout=120,
                                   env={"PATH": str(Path("bin").absolute()), **variables}).strip()


@pytest.mark.parametrize("has_file, is_member", [(True, False), (False, False), (True, True)], ids=["takeover", "new-volume", "member"])
def test_the_image_without_a_command_saves(port: int, monkeypatch: pytest.MonkeyPatch, has_file: bool, is_member: bool) -> None:
    variables = {"MARTLET_NODE_DATA_DIR": "data", "MARTLET_LISTEN_PLAIN": f"127.0.0.1:{port}"}
    variables |= {f"MARTLET_LISTEN_{name}": f"127.0.0.1:{port + offset}" for offset, name in enumerate(("CLUSTER", "PEER", "ADMIN"), 1)}
    variables |= {"MARTLET_CLUSTER_SECRET": "0123456789abcdef"} if is_member else {}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    if has_file:
        run_redis(100)
    line = image_command(**variables)
    assert not is_member or line == "serve"
    with running(line):
        assert connect(port).set("balance", 250) and connect(port).save()
    with redis_on(Path("data/dump.rdb")) as loaded:
        assert connect(loaded).get("balance") == "250"
    assert not Path("data/dump.rdb.not-loaded").exists()


def test_a_failed_save_keeps_the_last_file(port: int) -> None:
    with running(f"redis-server --port {port} --listen.cluster 127.0.0.1:{port + 1} --listen.peer 127.0.0.1:{port + 2} "
                 f"--listen.admin 127.0.0.1:{port + 3} --node.loops 1 --dbfilename saved"):
        client, file = connect(port), Path("saved")
        assert client.set("key", 1) and client.save()
        before = client.lastsave(), file.read_bytes()
        # The sharded keyspace and database 0 don't fit in one file.
        connect(port + 1).set("key", 2)
        assert client.bgsave()
        wait_until(lambda: client.info()["rdb_last_bgsave_status"] == "err", 20, "the save fails")
        with pytest.raises(redis.ResponseError, match="not saved.*sharded"):
            client.save()
        assert (client.lastsave(), file.read_bytes()) == before and not list(Path().glob("*.partial"))
        assert client.info()["rdb_changes_since_last_save"] == 1
        connect(port + 1).delete("key")
        file.write_text("something else")
        with pytest.raises(redis.ResponseError, match="not an RDB file"):
            client.save()
        file.unlink()
        assert client.save() and client.info()["rdb_last_bgsave_status"] == "ok"


def test_cluster(port: int) -> None:
    secret = "cluster.secret=0123456789abcdef"
    with harness.cluster(1, (*harness.CALM, secret, proxies.SECRET, "cluster.shards=2", "cluster.name=saves")) as nodes:
        first = client_of(nodes, 1)
        assert first.set("key", "saved") and first.save()
        assert first.info()["martlet_rdb_enabled"] == 0 and first.config_get("dbfilename") == {"dbfilename": ""}
        wait_until(lambda: any("write no RDB file" in log.read_text() for log in nodes.path.glob("node-1/*log")), 5, "a warning")
        with proxies.running(nodes) as proxy, proxy.connect() as raw:
            assert raw.run("BGSAVE").startswith(b"-ERR a proxy") and b"martlet_rdb_enabled:0" in raw.run("INFO")
        line = (f"serve --dbfilename dump.rdb --{secret} --cluster.name saves --cluster.seeds 127.0.0.1:{nodes.nodes[0]['peer_port']} "
                f"--port {port} --listen.cluster 127.0.0.1:{port + 1} --listen.peer 127.0.0.1:{port + 2} --listen.admin 127.0.0.1:{port + 3}")
        with running(line):
            assert connect(port).save()
            subprocess.run(["redis-cli", "-p", str(port), "--rdb", "fetched.rdb"], check=True, capture_output=True, timeout=120)
    with redis_on(Path("dump.rdb")) as loaded:
        assert connect(loaded).get("key") == "saved"
    # A replacement node ignores what its predecessor saved, but no other file.
    shutil.rmtree("martlet-data")
    with running(line, until="started: peer"):
        assert "dump.rdb is not loaded" in Path("serve.log").read_text()
    Path("fetched.rdb").replace("dump.rdb")
    assert run(line)[0] == 65
