"""`/inventory`: the console's job queues, memory, processes and flushes. The queues are filled by the real libraries."""
import asyncio
import datetime
import json
import pathlib
import subprocess
import urllib.error
import urllib.request

import bullmq
import celery
import pytest
import redis
import rq

import harness
import proxies

SECRET = "private-value"
FILLER_COUNT = 1_000_000 if harness.LONG else 50_000


@pytest.fixture(scope="module")
def nodes():
    with harness.cluster(3, [*harness.CALM, proxies.SECRET, "plain.database0=sharded", "cluster.shards=4", "cluster.shards-per-node=0"]) as made:
        yield made


def connect(nodes, database):
    return redis.Redis(port=nodes.nodes[0]["plain_port"], host="127.0.0.1", db=database, socket_timeout=60)


def url(nodes, database):
    return f"redis://127.0.0.1:{nodes.nodes[0]['plain_port']}/{database}"


def inventory(node):
    status, body = harness.admin(node, "/inventory")
    assert status == 200 and SECRET.encode() not in body, body
    return json.loads(body)


def expect(node, view, expected):
    harness.wait_until(lambda: view(inventory(node)) == expected, 60, lambda: f"{view(inventory(node))} should be {expected}")


def jobs(report, database):
    return {(queue["library"], queue.get("name")): {state: count for state, count in queue["jobs"].items() if count}
            for queue in report["queues"] if queue.get("database") == database and "jobs" in queue}


def fill_sidekiq(address):
    subprocess.run(["ruby", "-rsidekiq", "-e", """
        Sidekiq.configure_client { |config| config.redis = { url: ARGV[0], network_timeout: 60 } }
        job = { "class" => "Job", "args" => [ARGV[1]] }
        3.times { Sidekiq::Client.push(job) }
        Sidekiq::Client.push(job.merge("queue" => "mailers"))
        2.times { Sidekiq::Client.push(job.merge("at" => Time.now.to_f + 3600)) }
    """, address, SECRET], check=True)


def fill_celery(address):
    with celery.Celery(broker=address) as app:
        for priority in (0, 0, 3, 9):
            app.send_task("job", [SECRET], priority=priority)
        app.send_task("job", [SECRET], queue="reports")
        with app.connection() as connection:
            app.control.mailbox.get_queue("worker")(connection).declare()


def fill_rq(client):
    queue = rq.Queue(connection=client)
    for _ in range(5):
        queue.enqueue("builtins.len", SECRET)
    queue.enqueue_in(datetime.timedelta(hours=1), "builtins.len", SECRET)


async def fill_bullmq(address):
    for name in ("video", "paused"):
        queue = bullmq.Queue(name, {"connection": address})
        for options in ({}, {"priority": 2}, {"delay": 3_600_000}):
            await queue.add("job", {"text": SECRET}, options)
        if name == "paused":
            await queue.pause()
        await queue.close()


def test_work_queues_and_capture_streams_are_listed(nodes):
    with connect(nodes, 7) as client:
        client.execute_command("STREAM.SET", "jobs", "GROUP", "workers", "FAIR", "tenant")
        client.execute_command("STREAM.SET", "events", "CAPTURE", "k:", "MAXLEN", 2, "GROUP", "cleanup", "PAUSE")
        for number in range(5):
            client.xadd("jobs", {"tenant": number, "text": SECRET})
            client.xadd("plain", {"text": SECRET})
            client.set(f"k:{number}", SECRET)
        client.xreadgroup("workers", "me", {"jobs": ">"}, count=1)
        expect(nodes.nodes[0], lambda report: jobs(report, 7),
               {("Martlet", "jobs"): {"waiting": 4, "active": 1}, ("Martlet", "events"): {"waiting": 2}})
        assert [[queue.get(name) for name in ("group", "fair", "captures", "paused", "missed")]
                for queue in inventory(nodes.nodes[0])["queues"] if queue.get("database") == 7] == [
            ["workers", "tenant", None, None, None], ["cleanup", None, "k:", True, 3]]
        client.delete(*client.keys())


def test_queues_and_memory_among_many_keys(nodes):
    with connect(nodes, 5) as client:
        for start in range(0, FILLER_COUNT, 5000):
            client.mset({f"{'cache' if number % 4 else 'user'}:{number}": SECRET for number in range(start, start + 5000)})
        client.set(b"big\xff\n", SECRET * 30_000)
        client.rpush("größe", *[SECRET * 10] * 1000)
        client.set(f"shop42x:session:{SECRET}", SECRET * 2000)
        client.set("laravel:Xk39QzaB7mPw2LcV8nRt5YhD", "x" * 12_000)
        # These only resemble queues.
        client.set("queue:mailers:lock", SECRET)
        client.set("bull:market:meta", SECRET)
        client.rpush("dead", SECRET)
        fill_rq(client)
    with connect(nodes, 6) as client:
        client.sadd("queues", SECRET)
    fill_sidekiq(url(nodes, 5))
    fill_celery(url(nodes, 5))
    asyncio.run(fill_bullmq(url(nodes, 5)))
    node = nodes.nodes[0]
    expect(node, lambda report: [(row["database"], row["percent"]) for row in report["databases"]], [(5, 100), (6, 100)])
    expect(node, lambda report: jobs(report, 5), {
        ("Sidekiq", "default"): {"waiting": 3}, ("Sidekiq", "mailers"): {"waiting": 1}, ("Sidekiq", None): {"scheduled": 2},
        ("Celery", "celery"): {"waiting": 4}, ("Celery", "reports"): {"waiting": 1},
        ("RQ", "default"): {"waiting": 5, "scheduled": 1},
        ("BullMQ", "video"): {"waiting": 2, "scheduled": 1}, ("BullMQ", "paused"): {"waiting": 2, "scheduled": 1},
    })
    database = inventory(node)["databases"][0]
    assert [(row["key"], row["type"]) for row in database["largest"]] == [
        ("big\\xff\\x0a", "string"), ("größe", "list"), ("shop42x:session:…", "string"), ("laravel:Xk39QzaB…", "string")]
    counts = {row["prefix"]: row["keys"] for row in database["prefixes"]}
    assert [counts["cache:*"], counts["user:*"]] == pytest.approx([FILLER_COUNT * 0.75, FILLER_COUNT * 0.25], rel=0.25)


def test_trends_in_the_sharded_keyspace(nodes):
    with connect(nodes, 0) as client:
        client.rpush("bull:{down}:wait", *range(20_000))
        for name in ("up", "down", "idle"):
            client.hset(f"bull:{{{name}}}:meta", "version", "1")

        def trends(report):
            client.rpush("bull:{up}:wait", 1)
            client.lpop("bull:{down}:wait")
            return {queue["name"]: queue.get("trend") for queue in report["queues"] if "database" not in queue}

        expect(nodes.nodes[1], trends, {"{up}": "growing", "{down}": "shrinking", "{idle}": "steady"})


def test_a_proxy_and_its_flush(nodes):
    node = nodes.nodes[1]
    with proxies.running(nodes) as proxy, proxy.connect() as client, connect(nodes, 7) as direct:
        version = direct.info("server")["martlet_version"]
        fill_rq(direct)
        expect(node, lambda report: [process["version"] for process in report["processes"]], [version] * 4)
        expect(node, lambda report: list(jobs(report, 7)), [("RQ", "default")])
        client.run("SELECT", 7)
        client.run("FLUSHDB")
        expect(node, lambda report: ([flush["what"] for flush in report["flushes"]], jobs(report, 7)), (["FLUSHDB of database 7"], {}))
        flush, = inventory(node)["flushes"]
        assert flush["point"].endswith("/db7") and flush["client"].startswith("127.0.0.1:")
        expect(node, lambda report: [process["clients"] for process in report["processes"] if process["id"] == flush["process"]], [1])


def test_it_runs_only_while_asked(nodes):
    node = nodes.nodes[2]
    with harness.client_of(nodes, 3) as client:
        tasks = pathlib.Path(f"/proc/{client.info('server')['process_id']}/task")

    def is_running():
        try:
            return any("inventory" in path.read_text() for path in tasks.glob("*/comm"))
        except OSError:  # A thread has ended meanwhile.
            return None

    with pytest.raises(urllib.error.HTTPError):
        urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{node['admin_port']}/inventory", headers={"Host": "example.org"}))
    assert not is_running() and "age" not in inventory(node)
    harness.wait_until(lambda: inventory(node) and is_running(), 30, "the thread starts")
    harness.wait_until(lambda: is_running() is False, 60, "the thread ends")
    expect(node, lambda report: report.get("age"), 0)


def test_a_queue_is_followed_through_a_failover(nodes):
    with connect(nodes, 9) as client:
        fill_rq(client)

    def find_leader():
        report = json.loads(harness.admin(nodes.nodes[0], "/topology")[1])
        leader, = (shard.get("leader") for shard in report["shards"] if 9 in shard["databases"])
        return next((int(node["name"].removeprefix("node-")) for node in report["nodes"] if node["id"] == leader), None)

    leader = harness.wait_until(find_leader, 30, "a leader")
    observer, queues = nodes.nodes[leader % 3], {("RQ", "default"): {"waiting": 5, "scheduled": 1}}
    expect(observer, lambda report: (len(report["processes"]), jobs(report, 9)), (3, queues))
    nodes.kill(leader)
    expect(observer, lambda report: (len(report["processes"]), jobs(report, 9)), (2, queues))


def test_spread_keys_count_until_they_are_gone():
    with harness.cluster(1, ["cluster.shards=4"]) as single:
        node = single.nodes[0]
        subprocess.run([harness.MARTLET, "spread", "--add", "cache:", "--connect", f"127.0.0.1:{node['cluster_port']}"], check=True)
        with connect(single, 0) as client:
            for number in range(100):
                client.set(f"cache:{number}", SECRET)
            expect(node, lambda report: [(row["keys"], row["percent"], [prefix["keys"] for prefix in row["prefixes"]])
                                         for row in report["databases"]], [(100, 100, [100])])
            client.flushdb()
        expect(node, lambda report: report["databases"], [])
