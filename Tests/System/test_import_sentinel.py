"""A cutover from Redis Sentinel leaves no server that a failover could turn into a second primary."""
import contextlib
import json
import subprocess
from collections.abc import Iterator

import celery
import kombu.exceptions
import pytest
import redis

import harness
import test_import_safety
from harness import end_process, wait_until
from test_import_safety import FOLLOWS, LiveImport, answers, martlet

# Fixtures.
node, target, connect = test_import_safety.node, test_import_safety.target, test_import_safety.connect

FENCE = "min-replicas-to-write"


class Server:
    """A redis-server with a configuration file, which it may rewrite."""

    def __init__(self, directory, *lines, arguments=(), password=None):
        self.port = harness.free_base_port()
        self.address = f"127.0.0.1:{self.port}"
        self.file = directory / f"{self.port}.conf"
        self.file.write_text("\n".join([f"port {self.port}", "bind 127.0.0.1", f"dir {directory}", *lines, ""]))
        self.arguments = arguments
        self.client = redis.Redis("127.0.0.1", self.port, password=password, protocol=2, decode_responses=True, retry=None)

    def start(self):
        self.process = subprocess.Popen(["redis-server", self.file, *self.arguments], stdout=subprocess.DEVNULL)
        wait_until(lambda: answers(self.client), 10, "redis-server answers")

    def kill(self):
        self.process.kill()
        self.process.wait()

    def is_fenced(self):
        return self.client.config_get(FENCE)[FENCE] != "0"


class Deployment:
    def __init__(self, directory, stack, replica_count):
        self.directory, self.stack, self.sentinels = directory, stack, []
        self.primary = self.add_redis()
        self.replicas = [self.add_redis(f"replicaof 127.0.0.1 {self.primary.port}") for _ in range(replica_count)]
        for replica in self.replicas:
            wait_until(lambda: replica.client.info("replication")["master_link_status"] == "up", 10, "the replica is in sync")

    def add(self, *lines, **options):
        server = Server(self.directory, *lines, **options)
        server.start()
        self.stack.callback(lambda: end_process(server.process))
        return server

    def add_redis(self, *lines):
        return self.add('save ""', "repl-diskless-sync-delay 0", *lines)

    def monitor(self, count, password=None):
        lines = [f"sentinel monitor mymaster 127.0.0.1 {self.primary.port} {count // 2 + 1}", "sentinel down-after-milliseconds mymaster 60000",
                 "sentinel failover-timeout mymaster 4000", *[f"requirepass {password}"] * bool(password)]
        self.sentinels = [self.add(*lines, arguments=["--sentinel"], password=password) for _ in range(count)]

        def knows_all(sentinel):
            master = sentinel.client.sentinel_master("mymaster")
            return (master["num-slaves"], master["num-other-sentinels"]) == (len(self.replicas), count - 1)
        wait_until(lambda: all(map(knows_all, self.sentinels)), 20, "the sentinels know all servers")

    def cut_over(self, *options):
        return martlet("import", f"redis://{self.primary.address}", "--overwrite", *options)


@pytest.fixture
def deploy(tmp_path) -> Iterator:
    with contextlib.ExitStack() as stack:
        yield lambda replica_count: Deployment(tmp_path, stack, replica_count)


def test_celery_loses_no_acknowledged_job_when_the_old_primary_stops(deploy, target, connect, tmp_path):
    old = deploy(2)
    old.monitor(3)
    app = celery.Celery(broker=";".join(f"sentinel://{sentinel.address}" for sentinel in old.sentinels),
                        broker_transport_options={"master_name": "mymaster", "max_retries": 0}, task_publish_retry=False)
    acknowledged = set()

    def submit():
        """Returns the error, if any. A new connection asks the sentinels again."""
        try:
            with app.connection_for_write() as connection:
                acknowledged.add(app.send_task("job", connection=connection).id)
        except (kombu.exceptions.OperationalError, redis.RedisError) as error:
            return str(error)

    assert submit() is None
    with LiveImport(old.primary, connect, tmp_path) as running:
        running.expect(FOLLOWS)
        assert running.cut_over(meanwhile=submit) == 0
    for sentinel in old.sentinels:
        sentinel.client.sentinel_set("mymaster", "down-after-milliseconds", 1500)
    old.primary.kill()
    wait_until(lambda: all(sentinel.client.sentinel_master("mymaster")["port"] != old.primary.port for sentinel in old.sentinels),
               60, "Sentinel promotes a replica")
    errors = [submit() for _ in range(10)]
    assert len(acknowledged) > 1 and acknowledged <= {json.loads(job)["headers"]["id"] for job in target.lrange("celery", 0, -1)}
    assert all("NOREPLICAS" in error for error in errors)
    assert all(server.address in running.log.read_text() for server in old.replicas + old.sentinels)
    old.primary.start()
    assert old.primary.is_fenced()


def test_a_replica_that_cannot_be_fenced_fails_the_cutover(deploy, connect, tmp_path):
    old = deploy(2)
    old.monitor(1, password="of-the-sentinel")
    first, second = old.replicas
    (tmp_path / "password").write_text("of-the-sentinel\n")
    options = (*connect, "--source-sentinel-password-file", tmp_path / "password")

    def assert_refused(options, *causes):
        status, text = old.cut_over(*options)
        assert status == 69 and all(cause in text for cause in causes), text
        assert not old.primary.is_fenced() and not first.is_fenced() and FENCE not in old.primary.file.read_text()

    assert_refused(connect, old.sentinels[0].address, "--source-sentinel-password-file")
    second.client.execute_command("ACL", "SETUSER", "default", "-config|set")
    assert_refused(options, second.address, "CONFIG SET")
    # Only the sentinel remembers it now.
    second.client.execute_command("REPLICAOF", "NO", "ONE")
    second.kill()
    assert_refused(options, second.address, "SENTINEL RESET mymaster")
    old.sentinels[0].client.sentinel_reset("mymaster")
    status, text = old.cut_over(*options)
    assert status == 0 and old.primary.is_fenced() and first.is_fenced(), text


@pytest.mark.parametrize("is_late", [False, True])
def test_no_cutover_from_a_primary_that_sentinel_has_replaced(deploy, connect, is_late):
    old, other = deploy(0), deploy(0)
    other.monitor(1)
    sentinel = other.sentinels[0]
    status, text = martlet("import", f"redis://{sentinel.address}", *connect)
    assert status == 64 and "is a sentinel" in text, text
    # Sentinel demotes a replaced primary within seconds, so the test supplies its announcements.
    hello = f"127.0.0.1,{sentinel.port},{'a' * 40},1,mymaster,127.0.0.1,{other.primary.port},1"

    def announce():
        # The import counts the subscribers after its first 3 s of listening.
        if not is_late or "cmdstat_pubsub|numsub" in old.primary.client.info("commandstats"):
            old.primary.client.publish("__sentinel__:hello", hello)

    with old.primary.client.pubsub() as subscriber, LiveImport(old.primary, connect, old.directory) as running:
        subscriber.subscribe("__sentinel__:hello")
        assert running.cut_over(meanwhile=announce) == 69
    assert f"names another primary: {other.primary.address}" in running.log.read_text()
    assert not old.primary.is_fenced() and not other.primary.is_fenced()


def test_a_cutover_warns_if_it_may_not_count_the_sentinels(deploy, connect):
    old = deploy(0)
    old.primary.client.execute_command("ACL", "SETUSER", "default", "-pubsub")
    with old.primary.client.pubsub() as subscriber:
        subscriber.subscribe("__sentinel__:hello")
        status, text = old.cut_over(*connect)
    assert status == 0 and "warning: a stalled sentinel may be unchecked" in text, text


def test_a_silent_sentinel_is_asked_until_it_is_stopped(deploy, connect):
    old, other = deploy(0), deploy(0)
    other.monitor(1)
    sentinel = other.sentinels[0]
    with LiveImport(old.primary, connect, old.directory) as running:
        running.expect(FOLLOWS)
        # The last announcement before a partition, after which the sentinel has promoted another server.
        old.primary.client.publish("__sentinel__:hello", f"127.0.0.1,{sentinel.port},{'a' * 40},0,mymaster,127.0.0.1,{old.primary.port},0")
        running.process.stdin.write(b"cutover\n")
        running.expect(f"names another primary: {other.primary.address}")
        assert not old.primary.is_fenced()
        sentinel.kill()
        assert running.cut_over() == 0
    assert f"warning: the sentinel {sentinel.address} has fallen silent" in running.log.read_text() and old.primary.is_fenced()


def test_a_failed_cutover_removes_a_saved_fence(deploy, connect):
    old = deploy(1)
    old.monitor(1)
    assert old.cut_over(*connect)[0] == 0 and FENCE in old.primary.file.read_text()
    old.replicas[0].client.execute_command("ACL", "SETUSER", "default", "-config|set")
    assert old.cut_over(*connect)[0] == 69
    assert not old.primary.is_fenced() and f"{FENCE} 0\n" in old.primary.file.read_text()
    old.primary.client.execute_command("ACL", "SETUSER", "default", "-config|rewrite")
    status, text = old.cut_over(*connect)
    assert status == 69 and f"warning: {old.primary.address} may refuse writes again if it restarts" in text, text


def test_without_sentinel_a_misleading_replica_address_only_warns(deploy, connect):
    old, other = deploy(2), deploy(1)
    unrelated = other.replicas[0]
    old.add_redis(f"replicaof 127.0.0.1 {old.primary.port}", f"replica-announce-port {unrelated.port}")
    wait_until(lambda: old.primary.client.info("replication")["connected_slaves"] == 3, 10, "the replica connects")
    status, text = old.cut_over(*connect)
    assert status == 0 and f"warning: the source's replica {unrelated.address}" in text, text
    assert all(replica.is_fenced() for replica in old.replicas) and not unrelated.is_fenced()
    assert FENCE not in old.primary.file.read_text()
