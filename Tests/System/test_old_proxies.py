"""A proxy of the previous release during an upgrade of its nodes."""
import json
import time

import pytest

import harness
import proxies
from released_programs import program_of


@pytest.mark.parametrize("count", [1, 3])
def test_the_feature_version_waits_for_an_older_proxy(monkeypatch, count):
    try:
        old, new = program_of("ef3127ae"), harness.MARTLET
    except harness.Skip as reason:
        pytest.skip(str(reason))
    monkeypatch.setattr(harness, "MARTLET", old)
    with harness.cluster(count, (proxies.SECRET, "cluster.shards=1", "journal.segment-size=1mb")) as nodes:
        def report():
            return json.loads(harness.admin(nodes.nodes[0], "/topology")[1])

        before = report()["cluster"]["level"]
        with proxies.running(nodes) as proxy:
            monkeypatch.setattr(harness, "MARTLET", new)
            for number in range(1, count + 1):
                nodes.restart(number)
                nodes.wait_ready()
            # Longer than a restarted node waits for its proxies.
            time.sleep(7)
            assert report()["cluster"]["level"] == before
            assert "outdated-proxy" in [problem["code"] for problem in report()["problems"]]
            with proxy.connect() as client:
                assert client.run("SET", "key", "value") == b"+OK\r\n"
        harness.wait_until(lambda: report()["cluster"]["level"] > before, 20, "the feature version rises")
