"""Subscribers stay connected and miss nothing while nodes are killed and paused."""
import contextlib

import pytest

import harness
import proxies
from deliveries import CHANNEL, DATABASE, NEVER, Message, Subscription, Traffic, violations
from messages import connect, slot_leaders


@pytest.mark.parametrize("runs, complaint", [
    (["abc", "abc"], None), (["ab"], None), (["abxc"], None), (["ac"], "missed"), (["abbc"], "twice"), (["bac"], "after a later"),
    (["axb", "ab"], "another subscriber")])
def test_the_checker(runs, complaint):
    messages = {text: Message(CHANNEL, sent, sent + 0.5) for sent, text in enumerate("abc", 1)} | {"x": Message(CHANNEL, 1)}
    found = violations(messages, [Subscription(("host", 1), 0, 9, list(run)) for run in runs])
    assert (complaint in found[0]) if complaint else not found


@pytest.mark.parametrize("loops", [1, 2])
def test_subscribers_of_a_proxy_notice_no_failover(loops):
    with harness.cluster(3, (proxies.SECRET, f"node.loops={loops}")) as nodes, proxies.running(nodes) as proxy:
        with contextlib.closing(Traffic([("127.0.0.1", proxy.port)], publishers=50)) as traffic:
            slots = (0, DATABASE * 1024) if loops == 1 else (DATABASE * 1024, 0)
            for slot, (begin, end) in zip(slots, ((nodes.kill, nodes.restart), (nodes.pause, nodes.resume)), strict=True):
                traffic.wait_for_more()
                leader = slot_leaders(nodes)(slot)
                begin(leader)
                traffic.wait_for_more(1000)
                end(leader)
                nodes.wait_ready()
            assert traffic.finish() == []
    assert [each.closed for each in traffic.subscriptions] == [NEVER]
    assert all(message.acknowledged < NEVER for message in traffic.messages.values())


def test_a_cluster_client_pipelines_its_messages():
    with harness.cluster(1) as nodes, connect(nodes, 1) as subscriber, connect(nodes, 1, "cluster") as publisher:
        subscriber.subscribe("news")
        before = proxies.metric(nodes.nodes[0], "martlet_entries_applied_total")
        publisher.send_raw(b"".join(harness.request(["PUBLISH", "news", number]) for number in range(1000)))
        assert [publisher.next() for _ in range(1000)] == [1] * 1000
        assert [int(subscriber.next()[2]) for _ in range(1000)] == list(range(1000))
        assert 0 < proxies.metric(nodes.nodes[0], "martlet_entries_applied_total") - before < 200
        assert "cmdstat_publish:calls=1000," in publisher.ask("INFO", "commandstats")


def test_pipelined_messages_stay_inside_their_transaction():
    with harness.cluster(1) as nodes, connect(nodes, 1) as subscriber, connect(nodes, 1) as publisher:
        subscriber.subscribe("news")
        commands = [*[["PUBLISH", "news", "sent"]] * 9, ["MULTI"], *[["PUBLISH", "news", "discarded"]] * 9, ["DISCARD"]]
        publisher.send_raw(b"".join(map(harness.request, commands)))
        assert [publisher.next() for _ in commands] == [*[1] * 9, "OK", *["QUEUED"] * 9, "OK"]
        publisher.ask("PUBLISH", "news", "end")
        assert [subscriber.next()[2] for _ in range(10)] == [*["sent"] * 9, "end"]


def test_too_many_notifications_disconnect_only_their_subscribers():
    with harness.cluster(1) as nodes, connect(nodes, 1) as events, connect(nodes, 1) as other, connect(nodes, 1) as client:
        client.ok("CONFIG", "SET", "notify-keyspace-events", "E$")
        events.subscribe("__key*", command="psubscribe")
        other.subscribe("news").subscribe("new*", command="psubscribe")
        client.ask("EVAL", "for i = 1, 200010 do redis.call('SET', 'key', i) end", 0)
        assert events.rest() == []
        assert client.ask("PUBLISH", "news", "text") == 2


@pytest.mark.parametrize("classes", ["Ex", "Egx"])
def test_a_write_that_finds_its_key_expired_causes_one_event(classes):
    with harness.cluster(1) as nodes, connect(nodes, 1) as events, connect(nodes, 1) as client:
        client.ok("CONFIG", "SET", "notify-keyspace-events", classes)
        events.subscribe("__keyevent@0__:expired")
        script = "local count = redis.call('INCR', KEYS[1]) redis.call('PEXPIRE', KEYS[1], 1, 'NX') return count"
        for _ in range(50):
            client.ok("SET", "key", 1, "PX", 1)
            while client.ask("EVAL", script, 1, "key") != 1:
                pass
            while client.ask("INCR", "key") != 1:
                pass
        client.ok("SET", "end", 1, "PX", 1)
        assert list(iter(lambda: events.next()[2], "end")) == ["key"] * 100
