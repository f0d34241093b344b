"""`martlet proxy` serves like a standalone port, outlives any node, and is admitted only with its own secret."""
import contextlib
import re
import select
import signal
import subprocess
import time

import harness
import proxies
import pytest
import redis
import yaml
from certificates import Authority
from proxies import metric
from redis.backoff import NoBackoff
from redis.retry import Retry

OK = b"+OK\r\n"
SMALL = ("cluster.shards=4", "journal.segment-size=1mb")


@pytest.fixture(scope="module")
def nodes():
    # With two event loops, half of the shards are on another thread than the proxy's connection.
    with harness.cluster(3, (*harness.CALM, *SMALL, proxies.SECRET, "proxy.timeout=2s", "node.loops=2")) as made:
        yield made


@pytest.fixture(scope="module")
def proxy(nodes):
    with proxies.running(nodes, f"cluster.seeds=localhost:{nodes.nodes[0]['peer_port']}") as made:
        yield made


def client_of(proxy, **options):
    return redis.Redis("127.0.0.1", proxy.port, socket_timeout=60, retry=Retry(NoBackoff(), 0), decode_responses=True, **options)


def wait_metric(server, name, value):
    harness.wait_until(lambda: metric(server, name) == value, 10, lambda: f"{name} is {value}, not {metric(server, name)}")


def run(*words, **options):
    return subprocess.run([harness.MARTLET, *words], capture_output=True, text=True, timeout=60, **options)


@pytest.mark.parametrize("database", range(4))
def test_commands_reach_each_database(nodes, proxy, database):
    client = client_of(proxy, db=database, protocol=2 + database % 2)
    assert client.flushdb()
    pipeline = client.pipeline(transaction=False)
    for _ in range(100):
        pipeline.incrby("count", database + 1)
    assert pipeline.execute() == [(database + 1) * step for step in range(1, 101)]
    assert harness.client_of(nodes, 2, db=database).get("count") == str(100 * (database + 1))
    assert (client.dbsize(), client.keys(), list(client.scan_iter())) == (1, ["count"], ["count"])
    large = "0123456789" * 150_000
    assert client.set("large", large) and client.getdel("large") == large
    assert client.wait(1, 0) >= 1
    assert client.flushall() and client.dbsize() == 0


def test_transactions(nodes, proxy):
    with proxy.connect() as client:
        for is_disturbed, expected in ((False, b"*1\r\n:1\r\n"), (True, b"*-1\r\n")):
            assert client.run("WATCH", "watched") == OK
            if is_disturbed:
                harness.client_of(nodes, 1).incr("watched")
            assert [client.run("MULTI"), client.run("INCR", "watched"), client.run("EXEC")] == [OK, b"+QUEUED\r\n", expected]


def test_scripts(proxy):
    client = client_of(proxy)
    digest = client.script_load("return redis.call('incrby', KEYS[1], ARGV[1])")
    assert [client_of(proxy, db=database).evalsha(digest, 1, "sum", 7) for database in range(4)] == [7] * 4
    assert client.eval("return 1", 0) == 1
    assert client_of(proxy, db=1).evalsha("e0e1f9fabfc9d4800c877a703b823ac0578ff8db", 0) == 1
    assert client.function_load("#!lua name=lib\nredis.register_function('two', function() return 2 end)") == "lib"
    assert client.fcall("two", 0) == 2
    assert client.script_flush() and client.script_exists(digest) == [False]


@pytest.mark.parametrize("database", range(2))
def test_blocking_pop(nodes, proxy, database):
    with proxy.connect() as client:
        client.run("SELECT", database)
        assert client.run("BLPOP", "jobs", 0.01) == b"*-1\r\n"
        client.send("BLPOP", "jobs", 0)
        wait_metric(proxy.admin, "martlet_proxy_blocked_clients", 1)
        harness.client_of(nodes, 3, db=database).rpush("jobs", "job")
        assert client.reply() == harness.request(["jobs", "job"])


def test_pubsub(nodes, proxy):
    with proxy.connect() as subscriber:
        subscriber.run("PSUBSCRIBE", "news.*")
        for number, publisher in enumerate([client_of(proxy), harness.client_of(nodes, 1)] * 4):
            assert publisher.publish(f"news.{number}", "text") == 1
            assert subscriber.reply() == harness.request(["pmessage", "news.*", f"news.{number}", "text"])


def test_users(nodes, proxy):
    with proxy.connect() as admin, proxy.connect() as client:
        assert admin.run("ACL", "SETUSER", "shop", "nonsense").startswith(b"-ERR Error in ACL SETUSER")
        assert admin.run("ACL", "SETUSER", "shop", "on", ">word", "~shop:*", "+@all") == OK
        assert client.run("AUTH", "shop", "wrong").startswith(b"-WRONGPASS")
        assert client.run("AUTH", "shop", "word") == client.run("SET", "shop:1", 1) == OK
        assert client.run("GET", "other").startswith(b"-NOPERM")
        assert b"can't access" in client.run("EVAL", "return redis.call('get', 'other')", 0)
        harness.client_of(nodes, 2).execute_command("ACL", "SETUSER", "shop", "-get")
        harness.wait_until(lambda: client.run("GET", "shop:1").startswith(b"-NOPERM"), 5, "the node's change arrives")
        assert admin.run("ACL", "DELUSER", "shop", "nobody") == b":1\r\n"
        assert client.is_closed(30)


def test_info_config_and_health(nodes, proxy):
    client = client_of(proxy)
    expected = {"role": "master", "redis_mode": "standalone", "loading": 0, "tcp_port": proxy.port, "martlet_disk": "ok"}
    assert expected.items() <= client.info("everything").items()
    assert client.config_set("slowlog-max-len", 77)
    changed = {"slowlog-max-len": "77"}
    assert client.config_get("slowlog-max-len") == changed
    harness.wait_until(lambda: harness.client_of(nodes, 3).config_get("slowlog-max-len") == changed, 5, "nodes have it")
    assert run("health", "--connect", f"127.0.0.1:{proxy.admin['admin_port']}").returncode == 0
    wait_metric(proxy.admin, 'martlet_proxy_nodes{state="reachable"}', 3)
    assert proxy.status("/topology") == 404
    assert [path.name for path in proxy.path.iterdir()] == ["log"]
    assert "WAL" not in proxy.log() and "security.password" not in proxy.log()
    with proxy.connect() as raw:
        assert b"This is a proxy" in raw.run("MEMORY", "DOCTOR")


def test_settings_of_the_nodes_are_reported():
    settings = ("limits.eviction-policy=allkeys-lru", "limits.max-memory=8mb", "durability=periodic")
    with harness.cluster(1, (*SMALL, proxies.SECRET, *settings)) as nodes, proxies.running(nodes) as proxy:
        client = client_of(proxy)
        assert {"maxmemory": 8 << 20, "maxmemory_policy": "allkeys-lru"}.items() <= client.info().items()
        assert client.config_get("maxmemory*", "appendfsync") == harness.client_of(nodes, 1).config_get("maxmemory*", "appendfsync")
        assert client.config_set("maxmemory-policy", "noeviction") and client.info()["maxmemory_policy"] == "noeviction"


def test_tls(nodes, tmp_path):
    authority = Authority(tmp_path)
    authority.issue("server", days=3)
    with proxies.running(nodes, *authority.settings("required")) as secure, secure.connect() as plaintext:
        assert b"TLS" in plaintext.run("PING")
        assert client_of(secure, ssl=True, ssl_cert_reqs="none").set("secure", 1)
        assert "certificate expires within 3 days" in secure.log()
        assert metric(secure.admin, "martlet_proxy_tls_certificate_days") == 2
        assert 2 < (metric(secure.admin, "martlet_proxy_tls_certificate_expiry_timestamp_seconds") - time.time()) / 86400 <= 3
        alerted = re.findall(r"martlet_proxy_\w+", (harness.ROOT / "deploy/prometheus/alerts.yml").read_text())
        assert alerted and all(metric(secure.admin, name) is not None for name in alerted)


@pytest.mark.parametrize(("ending", "status"), [(signal.SIGTERM, 0), (signal.SIGKILL, -signal.SIGKILL)])
def test_departed_proxy_takes_no_job_and_is_forgotten(nodes, proxy, ending, status):
    with proxies.running(nodes) as other, other.connect() as worker:
        for node in nodes.nodes:
            wait_metric(node, 'martlet_proxies{state="connected"}', 2)
        worker.send("BLPOP", "left", 0)
        wait_metric(other.admin, "martlet_proxy_blocked_clients", 1)
        other.process.send_signal(ending)
        assert other.process.wait(30) == status
    for node in nodes.nodes:
        wait_metric(node, 'martlet_proxies{state="connected"}', 1)
        wait_metric(node, 'martlet_proxies{state="departed"}', 0)
    client = client_of(proxy)
    assert client.rpush("left", "job") == 1 and client.lpop("left") == "job"


def test_stop_answers_every_executed_request(nodes, proxy):
    with proxies.running(nodes) as other, other.connect() as client:
        client.send_raw(harness.request(["PING"]) + harness.request(["INCR", "stopping"]) * 300)
        assert client.reply() == b"+PONG\r\n"
        other.process.terminate()
        assert [client.reply() for _ in range(300)] == [b":%d\r\n" % count for count in range(1, 301)]
        assert client.is_closed(30) and other.process.wait(30) == 0


def wait_refused(proxy, reason):
    harness.wait_until(lambda: reason in proxy.log(), 10, proxy.log)
    assert proxy.status() == 503 and reason in proxy.readiness()


def test_wrong_secret(nodes):
    with proxies.running(nodes, f"proxy.secret=file:{nodes.path}/secret", until="/livez") as proxy, proxy.connect() as client:
        wait_refused(proxy, "proxy.secret differs")
        assert re.match(rb"-LOADING .*proxy.secret differs", client.run("PING"))


def test_refusal_by_one_member_fails_readiness(tmp_path):
    secret = tmp_path / "secret"
    secret.write_text(proxies.SECRET.split("=")[1])
    with harness.cluster(3, (*SMALL, f"proxy.secret=file:{secret}")) as nodes, proxies.running(nodes) as proxy:
        secret.write_text("the-secret-of-other-proxies")
        nodes.kill(3)
        nodes.restart(3)
        wait_refused(proxy, "proxy.secret differs")
        assert metric(proxy.admin, "martlet_proxy_ready") == 0 and client_of(proxy).ping()
        nodes.kill(3)
        proxy.wait_for()


def test_proxies_are_off_by_default():
    with harness.cluster(1, SMALL) as nodes, proxies.running(nodes, f"proxy.secret=file:{nodes.path}/secret", until="/livez") as proxy:
        wait_refused(proxy, "proxy.secret is not set")


def test_password_second_secret_and_sharded_database(tmp_path):
    (tmp_path / "secrets").write_text(f"a-secret-before-the-rotation\n{proxies.SECRET.split('=')[1]}\n")
    password = "security.password=word"
    with harness.cluster(1, (*SMALL, f"proxy.secret=file:{tmp_path}/secrets", password, "plain.database0=sharded")) as nodes:
        with proxies.running(nodes, password) as proxy, proxy.connect() as client:
            assert client.run("GET", "a").startswith(b"-NOAUTH")
            assert client.run("AUTH", "word") == client.run("MSET", "a", 1, "b", 2) == OK
            assert harness.client_of(nodes, 1, password="word").mget("a", "b") == ["1", "2"]
        with proxies.running(nodes, until="/livez") as proxy:
            wait_refused(proxy, "the proxy has none")
        with proxies.running(nodes, "security.password=typo") as proxy:
            assert "security.password differs" in proxy.readiness()
            harness.wait_until(lambda: "security.password differs" in proxy.log(), 10, proxy.log)


@pytest.mark.parametrize(("words", "message"), [
    ("proxy", "cluster.seeds: found no value"),
    ("proxy", "proxy.secret: found no value"),
    ("proxy --node.loops=2", "a setting for nodes"),
    ("proxy --listen.plain=0.0.0.0:6379", "without a password"),
    ("proxy --limits.eviction-policy=allkeys-lru", "a setting for nodes"),
    ("proxy --listen.metrics=127.0.0.1:6379", "another port"),
    ("proxy --security.password=0123456789abcdef --proxy.secret=0123456789abcdef", "a different secret"),
    ("serve --security.password=0123456789abcdef --proxy.secret=0123456789abcdef", "a different secret"),
    ("serve --cluster.secret=0123456789abcdef --proxy.secret=0123456789abcdef", "a different secret"),
])
def test_invalid_settings(words, message):
    done = run(*words.split(), "--check")
    assert done.returncode == 78 and message in done.stderr, done.stderr


def test_sidecar_example_is_valid_in_the_image(tmp_path):
    image = re.findall(r"(MARTLET_\w+)=(\S+)", (harness.ROOT / "deploy/Containerfile").read_text())
    pod = yaml.safe_load((harness.ROOT / "deploy/sidecar/deployment.yaml").read_text())["spec"]["template"]["spec"]
    sidecar = pod["initContainers"][0]
    for item in pod["volumes"][0]["secret"]["items"]:
        (tmp_path / item["path"]).write_text("0123456789abcdef" + item["path"])
    own = [(entry["name"], entry["value"].replace(sidecar["volumeMounts"][0]["mountPath"], str(tmp_path))) for entry in sidecar["env"]]
    done = run(*sidecar["args"], "--check", env=dict(image + own))
    assert done.returncode == 0, done.stderr


def test_connections_survive_the_loss_of_each_node():
    with harness.cluster(3, (*SMALL, proxies.SECRET)) as nodes, proxies.running(nodes) as proxy:
        with proxy.connect() as client, proxy.connect() as worker:
            for victim in (1, 2, 3):
                worker.send("BLPOP", "jobs", 0)
                wait_metric(proxy.admin, "martlet_proxy_blocked_clients", 1)
                nodes.kill(victim)
                for database in (3, 2, 1, 0):
                    assert [client.run("SELECT", database), client.run("INCR", "count")] == [OK, b":%d\r\n" % victim]
                assert client.run("RPUSH", "jobs", victim) == b":1\r\n"
                assert worker.reply() == harness.request(["jobs", victim])
                assert proxy.status() == 200
                nodes.restart(victim)
                nodes.wait_ready()


def test_requests_wait_longer_with_a_longer_election_timeout(nodes):
    with proxies.running(nodes, "proxy.timeout=1h") as proxy, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(harness.RawClient("127.0.0.1", port, 60)) for port in (proxy.port, nodes.nodes[0]["plain_port"])]
        assert [client.run("SET", "patient", 0) for client in clients] == [OK, OK]
        with contextlib.ExitStack() as outage:
            for victim in (2, 3):
                nodes.pause(victim)
                outage.callback(nodes.resume, victim)
            sent_at = time.monotonic()
            for client in clients:
                client.send("INCR", "patient")
            # A slow machine can only lengthen the wait, which is 5 s by default and 10 s here.
            select.select([client.socket for client in clients], [], [], 7)
            assert time.monotonic() - sent_at >= 7


def test_only_subscribers_of_lossy_channels_stay_after_a_gap():
    with (harness.cluster(1, (*SMALL, proxies.SECRET)) as nodes,
          proxies.running(nodes, "proxy.timeout=1h") as default, default.connect() as dropped, default.connect() as worker,
          proxies.running(nodes, "proxy.timeout=1h", "proxy.lossy-channels=other new?") as lenient, lenient.connect() as kept):
        for subscriber in (dropped, kept):
            subscriber.run("SUBSCRIBE", "news")
        for subscriber in (dropped, worker):
            subscriber.run("PSUBSCRIBE", "/0.celery.pidbox")
        nodes.kill(1)
        assert dropped.is_closed(30)
        nodes.restart(1)
        nodes.wait_ready()
        harness.wait_until(lambda: harness.client_of(nodes, 1).publish("news", "text"), 10, "the proxy has resubscribed")
        assert kept.reply() == harness.request(["message", "news", "text"])
        assert worker.run("PING") == harness.request(["pong", ""])


def test_stale_metadata_stops_the_service_until_a_quorum_returns():
    with harness.cluster(2, (*SMALL, proxies.SECRET)) as nodes, proxies.running(nodes, "proxy.timeout=2s") as proxy:
        with proxy.connect() as client:
            assert client.run("SET", "key", 1) == OK
            # Node 1 still answers the proxy, but cannot know that its users are current.
            nodes.pause(2)
            proxy.wait_for(status=503)
            assert client.is_closed(30) and proxy.status("/livez") == 200
        with proxy.connect() as client:
            assert client.run("PING").startswith(b"-LOADING the proxy's metadata is stale")
        nodes.resume(2)
        proxy.wait_for()
        assert client_of(proxy).get("key") == "1"


def test_a_pipeline_of_spread_keys_does_not_outlive_the_service():
    with harness.cluster(2, (*SMALL, proxies.SECRET)) as nodes, proxies.running(nodes, "proxy.timeout=2s") as proxy:
        assert run("spread", f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}", "--add", "cache:").returncode == 0
        with proxy.connect() as client:
            assert client.run("SET", "cache:first", 1) == OK
            nodes.pause(2)
            # Each of them waits 5 s for a leader.
            client.socket.sendall(b"".join(harness.request(["MSET", f"cache:{number}", "1", f"cache:-{number}", "1", "home", "1"])
                                           for number in range(100)))
            client.socket.settimeout(60)
            replies = b""
            with contextlib.suppress(ConnectionResetError):
                while replies.count(b"\n") < 10 and (data := client.socket.recv(1 << 16)):
                    replies += data
            assert replies.count(b"\n") < 10
        nodes.resume(2)
