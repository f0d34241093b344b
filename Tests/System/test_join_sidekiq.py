"""`martlet cluster join` while Sidekiq runs jobs."""
import contextlib
import json

import redis
import test_join
from failover.experiment import Application
from harness import wait_until
from test_join import RECIPE, start_alone

nodes = test_join.nodes


@contextlib.contextmanager
def sidekiq(path, node):
    application = Application("Sidekiq", path, {"FAILOVER_URL": f"redis://:pw@{node.host}:{node.port}/0", "FAILOVER_SENTINELS": "",
                                                "FAILOVER_INTERVAL": "0.02"})
    try:
        for role in application.commands:
            application.start(role)
        yield application
    finally:
        for role in application.processes:
            application.kill(role)


def wait_for_jobs(application, event):
    count = len(application.jobs(event))
    wait_until(lambda: len(application.jobs(event)) > count + 20, 60, lambda: (application.path / "worker.log").read_text())


@contextlib.contextmanager
def holding_jobs(application, node):
    """Keeps all workers busy, because Sidekiq loses a job whose BRPOP reply is lost, with any server."""
    (application.path / "hold").touch()
    wait_until(lambda: node.client.llen("queue:default") > 50, 60, "a backlog")
    yield
    (application.path / "hold").unlink()


def test_a_node_under_sidekiq_grows_to_three_and_is_lost(nodes, tmp_path):
    first, second, third = nodes
    start_alone(first)
    with sidekiq(tmp_path / "before", first) as before:
        wait_for_jobs(before, "ran")
        with holding_jobs(before, first):
            first.start(RECIPE)
            first.wait_for("")
        process = first.process
        second.start(RECIPE)
        assert "still has one replica" in second.cluster("join", first.peer)
        assert (second.client.get("greeting"), second.voters()) == (b"hello", {1})
        wait_for_jobs(before, "ran")
        third.start(RECIPE)
        assert "has three replicas" in third.cluster("join", first.peer)
        assert third.voters() == {3} and process.poll() is None
        with holding_jobs(before, first):
            first.lose_volume()
            before.kill("producer")

        def queued():
            with contextlib.suppress(redis.RedisError):
                return {str(json.loads(job)["args"][0]) for job in third.client.lrange("queue:default", 0, -1)}

        waiting = wait_until(queued, 60, "a new leader")
        wait_until(lambda: not set(before.jobs("accepted")) - waiting - set(before.jobs("ran")), 30, "every accepted job has run or is queued")

    first.start(RECIPE)
    first.wait_for("run martlet cluster join 127.0.1.")
    assert "existing cluster" in first.cluster("init", "--timeout=0", status=69)
    assert "has three replicas" in first.cluster("join", third.peer)
    assert len(json.loads(first.cluster("status", "--json"))["nodes"]) == 3, "the former identity is gone"
    second.lose_volume()
    wait_until(queued, 60, "a new leader")
    assert (first.client.llen("queue:default"), first.client.get("greeting")) == (len(waiting), b"hello")
