"""An import never destroys the last copy of data, never calls stale data equal, and explains the inputs that it refuses."""
import contextlib
import itertools
import os
import signal
import struct
import subprocess

import pytest
import redis

import harness
from harness import wait_until

AT_ONCE = ("--repl-diskless-sync-delay", "0")
FOLLOWS = "replicating changes"
LIBRARY = "#!lua name=billing\nredis.register_function('rate', function() return 7 end)"
YEAR_2100 = 4102444800000


@pytest.fixture(scope="module")
def node():
    with harness.cluster(1, ("cluster.shards=2",)) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def target(node):
    with redis.Redis("127.0.0.1", node["plain_port"], protocol=2) as client:
        client.flushall()
        client.function_flush()
        yield client


@pytest.fixture
def connect(node, target):
    """The options that name the emptied cluster."""
    return "--connect", f"127.0.0.1:{node['cluster_port']}"


class Source:
    """A Redis server that can be restarted on its port."""

    def __init__(self, directory, *options, host="127.0.0.1"):
        self.port = harness.free_base_port()
        self.command = ["redis-server", "--bind", host, "--port", str(self.port), "--dir", directory, "--save", "",
                        *AT_ONCE, *options]
        self.client = redis.Redis(host, self.port, protocol=2)

    def __enter__(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL)
        wait_until(lambda: answers(self.client), 10, "redis-server answers")
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def restart(self):
        self.__exit__()
        self.__enter__()


class LiveImport:
    def __init__(self, source, connect, directory):
        self.log = directory / "import.log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen([harness.MARTLET, "import", f"redis://127.0.0.1:{source.port}", *connect],
                                            stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        harness.end_process(self.process)
        self.process.stdin.close()

    def expect(self, text, count=1):
        wait_until(lambda: self.log.read_text().count(text) >= count, 10, self.log.read_text)

    def cut_over(self, meanwhile=lambda: None):
        """Returns the exit status."""
        self.process.stdin.write(b"cutover\n")
        self.process.stdin.close()

        def has_ended():
            meanwhile()
            return self.process.poll() is not None
        wait_until(has_ended, 20, self.log.read_text)
        return self.process.returncode

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        yield
        self.process.send_signal(signal.SIGCONT)


def answers(client):
    with contextlib.suppress(redis.RedisError):
        return client.ping()


def martlet(*arguments, prefix=()):
    done = subprocess.run([*prefix, harness.MARTLET, *arguments], input="cutover\n", stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=120)
    return done.returncode, done.stdout


def rdb_file(directory, records):
    path = directory / "made.rdb"
    path.write_bytes(b"REDIS0012\xfe\x00" + records + b"\xff" + bytes(8))
    return path


def string(data):
    return struct.pack(">H", 0x4000 | len(data)) + data


def wait_copied(source, target):
    """Two rounds of copying have finished, so earlier changes were handled."""
    for _ in range(2):
        mark = os.urandom(8)
        source.client.set(mark, 1)
        wait_until(lambda: target.exists(mark), 10, "a new key is copied")


@pytest.mark.parametrize("loss", ["restart", "FLUSHALL", "FLUSHDB"])
def test_keys_that_the_source_lost_stay_until_overwrite(loss, target, connect, tmp_path):
    names = ("pending", "recreated", "written later")
    with Source(tmp_path) as source:
        for name in names:
            source.client.rpush(name, "a", "b")
        with LiveImport(source, connect, tmp_path) as running:
            running.expect(FOLLOWS)
            wait_copied(source, target)
            with running.paused():
                source.client.rpush("pending", "c")
                if loss == "restart":
                    source.restart()
                else:
                    source.client.execute_command(loss)
                source.client.rpush("recreated", "new")
            running.expect("Type overwrite")
            source.client.rpush("written later", "new")
            wait_copied(source, target)
            assert [target.lrange(name, 0, -1) for name in names] == [[b"a", b"b"]] * 3
            assert "'pending'" in running.log.read_text()
            running.process.stdin.write(b"overwrite\n")
            assert running.cut_over() == 0
            assert [target.lrange(name, 0, -1) for name in names] == [[], [b"new"], [b"new"]]


@pytest.mark.parametrize("remedy", ["none", "reload", "overwrite"])
def test_a_lost_library_stays_and_blocks_the_cutover(remedy, target, connect, tmp_path):
    with Source(tmp_path) as source:
        source.client.function_load(LIBRARY)
        with LiveImport(source, connect, tmp_path) as running:
            wait_until(target.function_list, 10, "the library is copied")
            source.restart()
            running.expect("is reachable again")
            wait_until(lambda: "'billing'" in running.log.read_text() or not target.function_list(), 10, "the loss is seen")
            assert target.fcall("rate", 0) == 7
            if remedy == "reload":
                source.client.function_load(LIBRARY)
            elif remedy == "overwrite":
                running.process.stdin.write(b"overwrite\n")
            assert running.cut_over() == (65 if remedy == "none" else 0)
            assert bool(target.function_list()) == (remedy != "overwrite")


@pytest.mark.parametrize("command", [("GETDEL",), ("UNLINK",), ("HDEL", "tokens"), ("EXISTS",)], ids=lambda words: words[0])
def test_a_cutover_without_config_tells_deletion_from_expiry(command, connect, tmp_path):
    numbers = itertools.count()
    tokens = dict.fromkeys(range(2000), 1)
    with Source(tmp_path, "--rename-command", "CONFIG", "") as source:
        source.client.mset(tokens)
        source.client.hset("tokens", mapping=tokens)
        for number in range(1, 200):
            source.client.set(f"session:{number}", 1, px=100 * number)
        with LiveImport(source, connect, tmp_path) as running:
            running.expect(FOLLOWS)
            status = running.cut_over(lambda: source.client.execute_command(*command, next(numbers)))
            expected = (0, False) if command == ("EXISTS",) else (69, True)
            assert (status, "keys still change" in running.log.read_text()) == expected


def test_the_base_of_an_aof_is_not_taken_for_all_data(target, connect, tmp_path):
    directory = tmp_path / "appendonlydir"
    with Source(tmp_path, "--appendfsync", "always") as source:
        source.client.set("price", "stale")
        source.client.config_set("appendonly", "yes")
        wait_until(lambda: list(directory.glob("*.base.rdb")) and list(directory.glob("append*.incr.aof")), 10, "the rewrite")
        base, = directory.glob("*.base.rdb")
        status, text = martlet("import", base, "--verify")
        assert status == 0 and "warning" in text and "base file of an AOF" in text
        source.client.set("price", "current")
    for path in (tmp_path, *directory.glob("*.aof"), base):
        status, text = martlet("import", path, *connect)
        assert status == 65 and "AOF" in text, path
    assert target.dbsize() == 0


def test_rare_records_are_imported(target, connect, tmp_path):
    target.xadd("model", {"f": "v"}, "5-6")
    stream = target.dump("model")[:-10]
    target.delete("model")
    # The listpack's end, the stream's length, and its last ID.
    assert stream.count(b"\xff\x01\x05\x06") == 1
    stream = stream.replace(b"\xff\x01\x05\x06", b"\xff\x03\x05\x06")
    fields = b"\x81f\x02\x81v\x02\xf4" + struct.pack("<q", YEAR_2100) + b"\x09\x81g\x02\x81w\x02\x00\x01\xff"
    records = [
        b"\xf6" + string(b"billing") + string(b"LUA") + b"\x01" + string(b"about") + string(LIBRARY.split("\n")[1].encode()),
        b"\xfc" + struct.pack("<q", YEAR_2100) + b"\x6b\x40\x43\x00" + string(b"enterprise") + string(b"v"),
        b"\x16" + string(b"table") + b"\x02\x81" + struct.pack(">q", YEAR_2100) + b"\x01f\x01v\x00\x01g\x01w",
        b"\x17" + string(b"packed") + string(struct.pack("<IH", 6 + len(fields), 6) + fields),
        stream[:1] + string(b"events") + stream[1:]]
    status, text = martlet("import", rdb_file(tmp_path, b"".join(records)), *connect)
    assert status == 0, text
    assert target.fcall("rate", 0) == 7
    assert target.pexpiretime("enterprise") == YEAR_2100
    for name in ("table", "packed"):
        assert target.hgetall(name) == {b"f": b"v", b"g": b"w"}
        assert target.execute_command("HPEXPIRETIME", name, "FIELDS", 2, "f", "g") == [YEAR_2100, -1]
    assert target.xlen("events") == 1 and target.xrange("events") == [(b"5-6", {b"f": b"v"})]


def test_a_newer_file_is_imported_except_for_the_keys_that_are_named(target, connect, tmp_path):
    earliest = struct.pack("<q", YEAR_2100)
    members = b"\x81a\x02\xf4" + struct.pack("<q", YEAR_2100 + 9) + b"\x09\x81b\x02\x00\x01"
    records = [b"\xf2\x07\x02" + string(b"age") + string(b"name"),
               b"\x21" + string(b"bits") + b"\x01" + string(b"roaring"),
               b"\x23" + string(b"table") + earliest + b"\x02\x0a" + string(b"a") + b"\x00" + string(b"b"),
               b"\x22" + string(b"packed") + earliest + string(struct.pack("<IH", len(members) + 7, 4) + members + b"\xff"),
               b"\xf1\x20" + string(b"user") + b"\x07" + string(b"41") + string(b"Ann")]
    _, text = martlet("import", rdb_file(tmp_path, b"".join(records)), *connect)
    assert all(part in text for part in ("'bits'", "a compressed bitmap", "exempts 1 key")), text
    assert target.dbsize() == 3 and target.hgetall("user") == {b"age": b"41", b"name": b"Ann"}
    for name in ("table", "packed"):
        assert target.execute_command("SPEXPIRETIME", name, "MEMBERS", 2, "a", "b") == [YEAR_2100 + 9, -1]


@pytest.mark.parametrize("program", ["lz4", "zstd"])
def test_a_compressed_file_of_valkey_is_imported_unless_it_is_damaged(program, target, connect, tmp_path):
    values = {b"%d" % number: os.urandom(30) * 2 for number in range(40_000)}
    path = rdb_file(tmp_path, b"".join(b"\x00" + string(key) + string(value) for key, value in values.items()))
    packed = b"VCS\x01\x01\x00\x01" + subprocess.run([program, "-c", path], check=True, capture_output=True).stdout
    for damaged, cause in ((packed[:-9], "cut off"), (packed[:999] + bytes(50) + packed[1049:], "damaged")):
        path.write_bytes(damaged)
        status, text = martlet("import", path, *connect)
        assert (status, target.dbsize()) == (65, 0) and cause in text, text
    path.write_bytes(packed)
    assert martlet("import", path, *connect)[0] == 0
    assert target.mget(values) == list(values.values())


@pytest.mark.parametrize("record, parts", [
    (b"\xfe\x03\x02\x05tags\n\x02\x01a\x01a", ("type 2", "'tags\\x0a' in database 3")),
    (b"\x06\x06future", ("module", "'future'")),
    (b"\x99\x00", ("opcode 153",))], ids=["duplicate member", "value without a length", "unknown opcode"])
def test_an_unreadable_record_is_named(record, parts, tmp_path):
    status, text = martlet("import", rdb_file(tmp_path, record), "--verify")
    assert status == 65 and all(part in text for part in parts), text


def test_restore_of_an_rdb_file_points_to_import(tmp_path):
    status, text = martlet("restore", rdb_file(tmp_path, b""), "--verify")
    assert status == 65 and "'martlet import'" in text


@pytest.mark.parametrize("beginning", ["redis://mover", "valkey://mover:hunter2", "REDIS://mover:hunter2"])
def test_a_url_names_the_user(beginning, target, connect, tmp_path):
    (tmp_path / "password").write_text("hunter2\n")
    options = () if "hunter2" in beginning else ("--source-password-file", tmp_path / "password")
    with Source(tmp_path, "--user", "mover", "on", ">hunter2", "~*", "+@all") as source:
        source.client.set("moved", 1)
        source.client.config_set("requirepass", "other")
        status, text = martlet("import", f"{beginning}@127.0.0.1:{source.port}", *options, *connect)
    assert status == 0 and "hunter2" not in text and target.exists("moved"), text


@pytest.mark.parametrize("arguments", [
    "import --verify tcp://:hunter2@old", "import --verify me:hunter2@old:6379", "import --verify unix://old?password=hunter2",
    "restore --verify redis://:hunter2@old", "backup --out - --connect redis://:hunter2@old"])
def test_errors_do_not_print_a_password(arguments):
    status, text = martlet(*arguments.split())
    assert status != 0 and "old" in text and "hunter2" not in text


def test_tools_try_each_address_of_a_name(tmp_path):
    hosts = tmp_path / "hosts"
    hosts.write_text("127.0.0.1 both.test\n127.0.0.2 both.test\n")
    # The tools get a hosts file of their own, in a private mount namespace.
    prefix = ("unshare", "-m" if os.geteuid() == 0 else "-rm", "sh", "-c",
              'mount --bind "$0" /etc/hosts && RESOLV_MULTI=on exec "$@"', hosts)
    if subprocess.run([*prefix, "true"], capture_output=True).returncode != 0:
        pytest.skip("needs a mount namespace")
    port = harness.free_base_port()
    listeners = [f"--listen.{name}=127.0.0.2:{port + offset}" for offset, name in enumerate(("cluster", "plain", "admin", "peer"))]
    server = subprocess.Popen([harness.MARTLET, "serve", f"--node.data-dir={tmp_path}/data", "--cluster.shards=2",
                               "--journal.segment-size=4mb", *listeners])
    try:
        wait_until(lambda: martlet("health", "--connect", f"127.0.0.2:{port + 2}")[0] == 0, 20, "the node is ready")
        with Source(tmp_path, host="127.0.0.2") as source:
            for arguments in (("import", f"redis://both.test:{source.port}", "--connect", f"both.test:{port}"),
                              ("backup", "--out", tmp_path / "backup", "--connect", f"both.test:{port}")):
                status, text = martlet(*arguments, prefix=prefix)
                assert status == 0, text
    finally:
        harness.end_process(server)
