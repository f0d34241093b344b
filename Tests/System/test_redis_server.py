"""A node starts with the command lines, configuration files and data directories of redis-server."""
import contextlib
import fcntl
import os
import re
import shlex
import shutil
import socket
import subprocess
from pathlib import Path

import pytest
import redis

import harness
from certificates import Authority
from harness import RawClient, wait_until

IMAGE = dict(re.findall(r"(MARTLET_LISTEN_\w+)=(\S+)", (harness.ROOT / "deploy/Containerfile").read_text()))
SMALL = {"MARTLET_JOURNAL_SEGMENT_SIZE": "1mb", "MARTLET_CLUSTER_SHARDS": "1"}
READY = "* Ready to accept connections"
CACHE = "bind 127.0.0.1 -::1\nmaxmemory 64mb\nmaxmemory-policy allkeys-lru\ntcp-backlog 511\nappendonly no\n"
QUEUE = "requirepass s3cret\nappendonly yes\nappendfsync everysec\nsave 900 1\nuser app on >s3cret ~app:* +@all\n"
HARDENED = "requirepass s3cret\nrename-command CONFIG s3cret\nrename-command DEBUG s3cret2\n"


@pytest.fixture(autouse=True)
def working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def port():
    return harness.free_base_port()


def run(line, **variables):
    done = subprocess.run([harness.MARTLET, *shlex.split(line)], capture_output=True, text=True, timeout=120, env=os.environ | variables)
    assert "s3cret" not in done.stdout + done.stderr
    return done.returncode, done.stdout + done.stderr


@contextlib.contextmanager
def running(line, until=READY):
    log = Path(line.split()[0] + ".log")
    with log.open("w") as file:
        process = subprocess.Popen([harness.MARTLET, *shlex.split(line)], stdout=file, stderr=file, env=os.environ | SMALL)
    try:
        wait_until(lambda: until in log.read_text() or process.poll() is not None, 30, log.read_text)
        assert process.poll() is None, log.read_text()
        yield process
    finally:
        process.kill()
        process.wait()
    assert "s3cret" not in log.read_text()


def connect(port=0, **options):
    return redis.Redis("127.0.0.1", port, decode_responses=True, socket_timeout=120, **options)


@pytest.mark.parametrize("command, expected", [
    ("--insecure", "valid"),
    ("redis-server --requirepass s3cret --appendonly yes --maxmemory 1gb", "applied: maxmemory, requirepass"),
    ("redis-server --save 60 1 --loglevel warning --protected-mode no", "--save: no RDB file"),
    ("valkey-server '--requirepass s3cret' --save '' --appendonly no", "--appendonly: has no effect"),
    ("--user default on >s3cret ~* +@all -flushall --slowlog-log-slower-than -1", "applied: slowlog-log-slower-than, user"),
    ("--requirepass s3cret --user default on >s3cret2", "--requirepass: has no effect"),
    ("redis-server --bind 127.0.0.1", "applied: bind"),
])
def test_compose_commands(command, expected):
    status, text = run(command + " --check", **IMAGE)
    assert status == 0 and expected in text, text


@pytest.mark.parametrize("flags, expected", [
    ("--appendonly yes", "martlet serve --insecure"),
    ("--user default on >s3cret --security.unlock true", "without a password"),
    ("--requirepass ''", "without a password"),
    ("--user default on nopass +@all", "without a password"),
    ("--requirepass s3cret --user default on nopass", "either nopass or a password"),
    ("--requirepass --appendonly yes", "--requirepass: found no value"),
    ("--requirepass my s3cret", "2 values"),
    ("--requirepas s3cret s3cret", "--requirepas: found an unknown"),
    ("--user app on s3cret", "rule 2 (Syntax error)"),
    ("--replicaof primary 6379 --masterauth s3cret", "cluster.seeds"),
    ("--tls-port 6380", "port 0"),
    ("--maxmemory lots", "memory value"),
])
def test_one_obstacle_is_named(flags, expected):
    status, text = run(f"redis-server {flags} --check", **IMAGE)
    assert status == 78 and expected in text and text.count(": found ") == 1, text


@pytest.mark.parametrize("text, status, expected", [
    (CACHE, 0, "applied: bind, maxmemory, maxmemory-policy"),
    (QUEUE, 0, "applied: appendfsync, requirepass, user"),
    (HARDENED, 78, "redis.conf:3: rename-command"),
    ("port 6379\nrequirepass\ns3cret\n", 78, "redis.conf:3: found an unknown directive"),
    ("include redis.conf\n", 78, "include itself"),
], ids=["cache", "queue", "hardened", "wrapped", "cycle"])
def test_files_as_people_save_them(text, status, expected):
    Path("redis.conf").write_text(text)
    result = run("serve --config redis.conf --check")
    assert result[0] == status and expected in result[1], result
    lines = ["\t".join([name.upper(), *(f'"{value}"' for value in values)]) for name, *values in map(str.split, text.splitlines())]
    Path("redis.conf").write_bytes("\r\n".join(lines).encode("utf-8-sig") + b"\r\n# caf\xe9")
    assert run("redis.conf --check") == result


def first_client(port):
    def attempt():
        with contextlib.suppress(ConnectionRefusedError):
            return RawClient("127.0.0.1", port, 120)
    return wait_until(attempt, 30, "the port is open")


def test_clients_wait_for_the_declared_users(port):
    Path("users.acl").write_bytes(b"user default off\r\nuser app on >s3cret ~app:* +@all\r\n")
    # Manual bootstrap keeps the users from being stored until the request has arrived.
    line = f"redis-server --port {port} --aclfile users.acl --cluster.bootstrap manual --node.loops 2"
    with running(line, until=" started: "), first_client(port) as client:
        client.socket.sendall(b"PING\r\n")
        admin = re.search(r"admin (127\S+)", Path("redis-server.log").read_text())[1]
        assert run(f"cluster init --connect {admin}")[0] == 0
        assert client.socket.recv(100).startswith(b"-NOAUTH")
        assert client.run("AUTH", "app", "s3cret") == b"+OK\r\n"
        assert client.run("GET", "other").startswith(b"-NOPERM")
        assert b"edit the file" in client.run("ACL", "SAVE")


def test_a_proxy_refuses_acl_save_while_a_node_declares_users(port):
    peer, secret = f"127.0.0.1:{port + 10000}", "--proxy.secret 0123456789abcdef"
    node = f"serve --port {port} --listen.peer {peer} --listen.cluster 127.0.0.1:{port + 1} --listen.admin 127.0.0.1:{port + 2} {secret}"
    proxy = f"proxy --cluster.seeds {peer} {secret} --listen.plain 127.0.0.1:{port + 3}"
    for users, reply in ("--user app on >s3cret +@all", b"edit the file"), ("", b"+OK"):
        with running(f"{node} {users}"), running(proxy, until="proxy is ready"), first_client(port + 3) as client:
            assert reply in client.run("ACL", "SAVE")
            backup = subprocess.check_output([harness.MARTLET, "backup", "--connect", f"127.0.0.1:{port + 1}", "--out", "-"], timeout=120)
            assert b"declares-users" not in backup


def test_a_waiting_service_can_be_renamed(port):
    line = f"redis-server --port {port} --service"
    with running(line, until=" started: "):
        pass
    with running(f"{line} --cluster.name prod --cluster.standalone true"):
        assert connect(port).set("key", "value")
    status, text = run(f"{line} --cluster.name other")
    assert status == 65 and "prod" in text, text


def test_a_restart_of_one_node_does_not_open_the_others(port):
    def line(number, access):
        first = port + number
        seeds = ",".join(f"127.0.0.1:{port + 10000 + peer}" for peer in range(3))
        return (f"--dir={number} --port {first} --listen.cluster 127.0.0.1:{first + 40} --listen.admin 127.0.0.1:{first + 80} "
                f"--listen.peer 127.0.0.1:{first + 10000} --cluster.seeds {seeds} --cluster.bootstrap auto --cluster.secret {'x' * 32} {access}")

    user = "--user default on >s3cret ~* +@all"
    with running(line(0, user), until=""), running(line(1, user), until=""), first_client(port) as other:
        with running(line(2, user)), first_client(port + 1) as third:
            assert other.run("AUTH", "s3cret") == third.run("AUTH", "s3cret") == b"+OK\r\n"
        with running(line(2, "--requirepass s3cret2")):
            wait_until(lambda: other.run("AUTH", "s3cret2") == b"+OK\r\n", 30, "the new password applies everywhere")


def test_a_restart_applies_changed_and_removed_directives(port):
    start, names = f"redis-server --port {port}", ("maxmemory", "timeout", "slowlog-max-len", "acllog-max-len")
    with running(f"{start} --requirepass s3cret1 --maxmemory 100m --timeout 900 --slowlog-max-len 5 --user app on >s3cret +@all"):
        client = connect(port, password="s3cret1")
        assert client.config_get(*names) == dict(zip(names, ("100000000", "900", "5", "128"), strict=True))
        client.config_set("maxmemory", "300m", "acllog-max-len", 7)
        client.execute_command("ACL SETUSER runtime")
        client.config_set("requirepass", "s3cret2")
    with running(f"{start} --requirepass s3cret3 --maxmemory 200m --timeout 800", until=""), first_client(port) as early:
        assert early.run("AUTH", "s3cret2").startswith(b"-WRONGPASS")
        client = connect(port, password="s3cret3")
        assert client.config_get(*names) == dict(zip(names, ("200000000", "800", "128", "7"), strict=True))
        assert client.acl_users() == ["default", "runtime"]
    with running(start):
        assert connect(port).config_get("timeout") == {"timeout": "0"}


def test_redis_data_is_imported_once_or_refused(port):
    with harness.redis_server() as (source, _):
        connect(source).set("key", "old", ex=100_000)
        connect(source, db=3).rpush("jobs", "a", "b")
        connect(source).save()
        dump = Path(connect(source).config_get("dir")["dir"], "dump.rdb").read_bytes()
    line = f"redis-server --port {port} --dir . --requirepass s3cret"

    def assert_refused(flags, reason):
        status, text = run(f"{line} {flags}")
        assert status == 65 and reason in text and not Path("identity").exists(), text

    Path("dump.rdb").write_bytes(dump[:-12])
    assert_refused("", "can't be imported")
    Path("dump.rdb").write_bytes(dump)
    assert_refused("--service", "martlet import")
    Path("appendonlydir").mkdir()
    Path("appendonlydir/appendonly.aof.1.incr.aof").write_bytes(harness.request(["SET", "key", "newer"]))
    assert_refused("", "has no AOF manifest")
    shutil.rmtree("appendonlydir")
    other_import = os.open(".", os.O_RDONLY)
    fcntl.flock(other_import, fcntl.LOCK_EX)
    assert run(line)[0] == 73 and not Path("import-incomplete").exists()
    os.close(other_import)
    with running(line):
        client = connect(port, password="s3cret")
        assert client.ttl("key") > 0 and client.getset("key", "new") == "old"
        assert connect(port, password="s3cret", db=3).lrange("jobs", 0, -1) == ["a", "b"]
    with running(line):
        assert connect(port, password="s3cret").get("key") == "new"
    assert Path("dump.rdb").read_bytes() == dump


def run_redis(balance, *options, saves=True):
    """Leaves Redis's files in the directory data."""
    Path("data").mkdir(exist_ok=True)
    with harness.redis_server("--dir", str(Path("data").absolute()), *options) as (source, _):
        wait_until(lambda: not connect(source).info("persistence")["loading"], 10, "Redis loads its files")
        assert connect(source).set("balance", balance)
        if saves:
            connect(source).save()


def own_listeners(port):
    return " ".join(f"--listen.{name} 127.0.0.1:{port + offset}" for offset, name in enumerate(("cluster", "peer", "admin"), 1))


def copy_data():
    """As `cp -r` does, with new modification times. The RDB file is the oldest."""
    Path("data").rename("original")
    Path("data").mkdir()
    shutil.copy("original/dump.rdb", "data")
    shutil.copytree("original", "data", copy_function=shutil.copy, ignore=shutil.ignore_patterns("dump.rdb"), dirs_exist_ok=True)
    shutil.rmtree("original")


def files_of(directory):
    return {path: path.read_bytes() for path in Path(directory).rglob("*") if path.is_file()}


@pytest.mark.parametrize("history", ["imported", "saved", "began-empty", "no-checksum", "aof", "copied", "0.4.0", "0.4.0-copied", "0.4.0-began-empty"])
def test_a_second_cutover_is_refused_until_one_side_is_chosen(port, history):
    line = f"redis-server --port {port} --dir data"
    options = {"no-checksum": ("--rdbchecksum", "no"), "aof": ("--appendonly", "yes", "--appendfsync", "always")}.get(history, ())
    if "began-empty" not in history:
        run_redis(200, *(() if history == "aof" else options))
    with running(line):
        assert connect(port).set("balance", 100)
        assert history != "saved" or connect(port).save()
    if "0.4.0" in history:
        Path("data/redis-files").unlink(missing_ok=True)
    run_redis(250, *options, saves=history != "aof")
    if "copied" in history:
        copy_data()
    newer, before = "appendonlydir" if history == "aof" else "dump.rdb", files_of("data")
    for flags in (" --check", ""):
        status, text = run(line + flags)
        assert status == 65 and f"data/{newer}: this Redis data is new or has changed" in text and f"rename data/{newer}" in text, text
    assert files_of("data") == before
    Path("redis").mkdir()
    Path("data", newer).rename(Path("redis", newer))
    with running(line):
        assert connect(port).get("balance") == "100"
    if history == "imported":
        with running(f"redis-server --port {port} --dir redis"):
            assert connect(port).get("balance") == "250"


@pytest.mark.parametrize("missing", [(), ("redis-files",), ("redis-files", "rdb-fingerprint")], ids=["current", "0.4.0", "0.4.0-no-directive"])
def test_a_copied_volume_with_an_imported_file_starts(port, missing):
    line = f"redis-server --port {port} --dir data"
    run_redis(200)
    # A file from the second in which the node last ran would be ambiguous.
    saved = int(Path("data/dump.rdb").stat().st_mtime)
    wait_until(lambda: Path("clock").touch() or Path("clock").stat().st_mtime > saved + 1, 5, "the next second")
    with running(line):
        assert connect(port).set("balance", 100)
    for name in missing:
        Path("data", name).unlink(missing_ok=True)
    copy_data()
    Path("data/dump.rdb").touch()
    for _ in range(2):
        with running(line):
            assert connect(port).get("balance") == "100"


def test_an_export_or_an_imported_file_in_the_directory_is_no_conflict(port):
    line = f"redis-server --port {port} --dir data {own_listeners(port)}"
    cluster = f"--connect 127.0.0.1:{port + 1}"
    with running(line):
        assert run(f"export {cluster} --out data/dump.rdb")[0] == 0
    with running(line):
        run_redis(250)
        assert run(f"{line} --check")[0] == 65
        assert run(f"import data/dump.rdb {cluster}")[0] == 0
    with running(line):
        assert connect(port).get("balance") == "250"


def test_an_import_into_another_cluster_leaves_the_conflict(port):
    line = f"redis-server --port {port} {own_listeners(port)} --dir"
    with running(f"{line} data"):
        assert connect(port).set("balance", 100)
    run_redis(250)
    with running(f"{line} scratch"):
        assert run(f"import data/dump.rdb --connect 127.0.0.1:{port + 1}")[0] == 0
    status, text = run(f"{line} data --check")
    assert status == 65 and "this Redis data is new or has changed" in text, text


def save_cache():
    """Has Redis save 3,000 keys of 1 kB each as dump.rdb, and returns the file's contents."""
    with harness.redis_server("--dir", str(Path.cwd())) as (source, _):
        assert connect(source).mset({f"key{number}": "x" * 1000 for number in range(3000)}) and connect(source).save()
    return Path("dump.rdb").read_bytes()


@pytest.mark.parametrize("flags, evicts", [
    ("--maxmemory 2mb --maxmemory-policy allkeys-lru", True),
    ("--maxmemory-databases 0:allkeys-lru:2mb", True),
    ("--maxmemory 8mb --maxmemory-policy allkeys-lru", False),
    ("--maxmemory 2mb", False),
], ids=["limit", "quota", "fits", "noeviction"])
def test_a_takeover_warns_of_eviction_and_keeps_the_file(port, flags, evicts):
    original, kept = save_cache(), Path("dump.rdb.not-loaded")
    with running(f"redis-server --port {port} {flags}"):
        wait_until(lambda: (connect(port).dbsize() < 3000) == evicts, 30, "the expected number of keys")
        log = Path("redis-server.log").read_text()
        assert ("keys may be evicted" in log, "no longer needed" in log) == (evicts, not evicts), log
        assert connect(port).save()
    assert kept.read_bytes() == original if evicts else not kept.exists()


def test_an_import_that_evicts_says_so_and_leaves_the_conflict(port):
    line = f"redis-server --port {port} --dir . {own_listeners(port)} --maxmemory 1mb --maxmemory-policy allkeys-lru"
    with running(line):
        save_cache()
        status, text = run(f"import dump.rdb --connect 127.0.0.1:{port + 1}")
    assert run(f"{line} --check")[0] == 65
    assert status == 65 and "the cluster evicted" in text, text


def test_a_takeover_reports_search_indexes_and_keeps_their_file(port):
    file = Path("dump.rdb")
    file.write_bytes(original := rdb_with_module("ft_index0"))
    with running(f"redis-server --port {port}"):
        log = Path("redis-server.log").read_text()
        assert "search indexes" in log and "FT.CREATE" in log and "Keep the file" in log and "no longer needed" not in log, log
        assert connect(port).get("key") == "value" and connect(port).save()
        assert Path("dump.rdb.not-loaded").read_bytes() == original != file.read_bytes()


@pytest.mark.parametrize("module, expected", [("ft_index0", "FT.CREATE"), ("Vk-Search", "FT.CREATE"), ("graphdata", "graphdata has saved")])
def test_import_says_what_a_module_has_saved(module, expected):
    Path("dump.rdb").write_bytes(rdb_with_module(module))
    status, text = run("import dump.rdb --verify")
    assert status == 0 and expected in text and "not imported" in text, text


def rdb_with_module(name):
    """A file with one key, and data of a module that belongs to no key."""
    letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
    identifier = sum(letters.index(letter) << (58 - 6 * place) for place, letter in enumerate(name))
    module = b"\xf7\x81" + identifier.to_bytes(8, "big") + b"\x02\x01\x02\x01\x05\x03idx\x00"
    return b"REDIS0010\xfa\x09redis-ver\x057.2.0" + module + b"\xfe\x00\x00\x03key\x05value\xff" + bytes(8)


def listeners(process):
    """The addresses on which a process listens for TCP."""
    sockets = set()
    for link in Path(f"/proc/{process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            sockets.add(os.readlink(link))
    found = set()
    for table, family in ("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6):
        path = Path(f"/proc/{process.pid}/net/{table}")
        for row in map(str.split, path.read_text().splitlines()[1:] if path.exists() else []):
            if row[3] == "0A" and f"socket:[{row[9]}]" in sockets:
                host, number = row[1].split(":")
                packed = b"".join(int(word, 16).to_bytes(4, "little") for word in re.findall(".{8}", host))
                found.add((socket.inet_ntop(family, packed), int(number, 16)))
    return found


def use_image_listeners(monkeypatch, port):
    for offset, name in enumerate(sorted(IMAGE)):
        monkeypatch.setenv(name, f"{IMAGE[name].rpartition(':')[0]}:{port + 1 + offset}")


@pytest.mark.parametrize("variant", ["", "image", "--requirepass s3cret --user app on nopass ~* +@all"], ids=["plain", "image", "open-user"])
def test_a_socket_only_node_serves_no_data_over_tcp(port, monkeypatch, variant):
    if variant == "image":
        use_image_listeners(monkeypatch, port)
        # The default port may be taken. One that is set stays unrestricted.
        monkeypatch.setenv("MARTLET_LISTEN_ADMIN", f"127.0.0.1:{port}")
    with running(f"redis-server --port 0 --unixsocket node.sock --unixsocketperm 700 {variant.replace('image', '')}") as process:
        client = connect(unix_socket_path="node.sock", username="app" if "--user" in variant else None)
        assert client.set("key", "value") and client.save()
        log = Path("redis-server.log").read_text()
        assert "is ready: cluster off" in log and "requirepass protects" not in log, log
        peer, admin = (int(re.search(rf"{name} 127.0.0.1:(\d+)", log)[1]) for name in ("peer", "admin"))
        assert listeners(process) >= {("127.0.0.1", peer), ("127.0.0.1", admin)}
        for host, number in listeners(process):
            assert host.startswith("127."), host
            if number == peer:
                continue
            node = {"admin_port": number}
            assert harness.admin(node, "/readyz")[0] == 200
            if variant != "image" or number != admin:
                assert [harness.admin(node, path)[0] for path in ("/", "/topology", "/history", "/inventory", "/prefixes")] == [404] * 5


@pytest.mark.parametrize("flags, reply, note", [
    ("--requirepass s3cret", b"-NOAUTH", "stays open, and needs a password"),
    (None, b"+PONG", "every local user can read and write"),
], ids=["password", "requested"])
def test_a_socket_only_node_keeps_a_protected_or_requested_cluster_port(port, flags, reply, note):
    with running(f"redis-server --port 0 --unixsocket node.sock {flags or own_listeners(port)}"):
        log = Path("redis-server.log").read_text()
        with first_client(int(re.search(r"cluster 127.0.0.1:(\d+)", log)[1])) as client:
            assert client.run("PING").startswith(reply) and note in log, log


@pytest.mark.parametrize("user, change", [
    ("default", ("CONFIG", "SET", "requirepass", "")),
    ("app", ("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all")),
], ids=["requirepass", "acl"])
def test_a_socket_only_node_refuses_tcp_while_a_user_has_no_password(user, change):
    def tcp():
        return first_client(int(re.search(r"cluster 127.0.0.1:(\d+)", Path("redis-server.log").read_text())[1]))

    line = "redis-server --port 0 --unixsocket node.sock --requirepass s3cret"
    with running(line), tcp() as early:
        assert early.run("PING").startswith(b"-NOAUTH")
        owner = connect(unix_socket_path="node.sock", password="s3cret")
        owner.execute_command(*change)
        with tcp() as late:
            assert late.run("AUTH", user, "any").startswith(b"-DENIED")
        with pytest.raises(harness.Closed):
            early.run("AUTH", user, "any")
        owner.execute_command("ACL", "SETUSER", user, ">s3cret")
        with tcp() as client:
            assert client.run("AUTH", user, "s3cret") == b"+OK\r\n"
        owner.execute_command(*change)
    # A restart restores requirepass, but keeps a user that was added at runtime.
    with running(line), tcp() as client:
        assert client.run("AUTH", user, "any").startswith(b"-DENIED" if user == "app" else b"-WRONGPASS")


def test_a_socket_only_node_says_how_to_check_its_health(port):
    line, advice = "redis-server --port 0 --unixsocket node.sock", "For 'martlet health', set --listen.metrics 127.0.0.1:7080"
    assert advice in run(f"{line} --check")[1]
    with running(f"{line} --listen.metrics 127.0.0.1:{port}"):
        assert run(f"health --connect 127.0.0.1:{port}")[0] == 0
        assert advice not in Path("redis-server.log").read_text()


def test_bind_confines_all_listeners_of_the_image(port, monkeypatch):
    use_image_listeners(monkeypatch, port)
    with running(f"redis-server --bind 127.0.0.1 --listen.admin 127.0.0.1:{port}") as process:
        assert listeners(process) == {("127.0.0.1", port + offset) for offset in range(len(IMAGE) + 1)}


def test_tls_and_unix_sockets(port):
    authority = Authority(Path("tls").absolute())
    peer, secret = f"127.0.0.1:{port + 10000}", "--proxy.secret 0123456789abcdef"
    node = (f"serve --port 0 --tls-port {port} {shlex.join(authority.redis_options())} --unixsocket node.sock --unixsocketperm 770 "
            f"--timeout 900 --listen.peer {peer} --listen.cluster 127.0.0.1:{port + 1} --listen.admin 127.0.0.1:{port + 2} {secret}")
    proxy = f"proxy --cluster.seeds {peer} {secret} --listen.plain off --listen.unix"
    with running(node):
        client = connect(unix_socket_path="node.sock")
        assert client.set("key", "value") and client.client_info()["addr"] == "node.sock:0"
        assert Path("node.sock").stat().st_mode & 0o777 == 0o770
        with authority.connect(port) as secure, first_client(port) as plain:
            assert secure.run("PING") == b"+PONG\r\n" and b"TLS" in plain.run("PING")
        for taken in ("node.sock", "serve.log"):
            assert run(f"{proxy} {taken}")[0] == 69 and Path(taken).exists()
        with running(f"{proxy} proxy.sock", until="proxy is ready"):
            assert connect(unix_socket_path="proxy.sock").get("key") == "value"
        # The killed proxy has left its socket behind.
        with running(f"{proxy} proxy.sock", until="proxy is ready") as process:
            process.terminate()
            assert process.wait(120) == 0 and not Path("proxy.sock").exists()
