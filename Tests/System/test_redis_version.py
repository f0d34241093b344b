"""What clients expect of the reported Redis version."""
import harness
import proxies
from harness import client_of, wait_until


def test_field_ttls_in_info_and_the_version_in_scripts() -> None:
    with harness.cluster(1, (proxies.SECRET, "cluster.shards=1")) as nodes, proxies.running(nodes) as proxy, proxy.connect() as remote:
        client = client_of(nodes, 1, db=3)
        assert client.info()["redis_version"] == "7.4.0"
        # A log entry must have the same effect in every release.
        assert client.eval("return {redis.REDIS_VERSION, redis.call('INFO'):match('redis_version:(%S+)')}", 0) == ["7.0.15"] * 2
        remote.run("INFO")
        for line in ("HSETEX kept EX 9999 FIELDS 2 a 1 b 2", "HSETEX persisted EX 9999 FIELDS 1 a 1", "HPERSIST persisted FIELDS 1 a",
                     "HSET plain a 1", "EXPIRE plain 9999", "HSETEX plain PX 1 FIELDS 2 b 2 c 3", "SET gone 1 PX 1"):
            client.execute_command(*line.split())
        wait_until(lambda: client.info().items() >= {"expired_subkeys": 2, "expired_keys": 1}.items(), 10, "the expiry is counted")
        assert client.info()["db3"]["subexpiry"] == 1
        for field in (b"expired_subkeys:2\r", b"expired_keys:1\r", b",subexpiry=1\r"):
            wait_until(lambda field=field: field in remote.run("INFO"), 10, f"the proxy reports {field!r}")
