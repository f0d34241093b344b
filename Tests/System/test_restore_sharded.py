"""`martlet restore --sharded` moves database 0 into the sharded keyspace."""
import os
import subprocess

import redis

import harness


def martlet(nodes, *words, status=0):
    done = subprocess.run([harness.MARTLET, *words, f"--connect=127.0.0.1:{nodes.nodes[0]['cluster_port']}"],
                          capture_output=True, text=True, timeout=120)
    assert done.returncode == status, done.stderr
    return done.stderr


def test_database_zero_moves_unless_names_collide(tmp_path):
    values = {f"key:{number}": b"v" for number in range(100)} | {"large": os.urandom(600_000)}
    with harness.cluster(1, ["cluster.shards=1"]) as nodes:
        plain, sharded = (redis.Redis(port=nodes.nodes[0][port]) for port in ("plain_port", "cluster_port"))
        plain.mset(values)
        plain.config_set("maxmemory-databases", "0:volatile-lru 1:allkeys-lru")
        harness.client_of(nodes, 1, db=1).set("key:1", "one")
        martlet(nodes, "backup", "--out", tmp_path / "alone")
        sharded.set("other", "sharded")
        martlet(nodes, "backup", "--out", tmp_path / "disjoint")
        sharded.set("key:7", "sharded")
        martlet(nodes, "backup", "--out", tmp_path / "colliding")

    with harness.cluster(1, ["cluster.shards=3", "plain.database0=sharded"]) as nodes:
        client = redis.Redis(port=nodes.nodes[0]["plain_port"])
        assert "--sharded" in martlet(nodes, "restore", tmp_path / "alone", status=64)
        assert "'key:7'" in martlet(nodes, "restore", tmp_path / "colliding", "--sharded", status=64)
        assert client.dbsize() == 0

        martlet(nodes, "restore", tmp_path / "alone", "--sharded")
        assert client.mget(list(values)) == list(values.values())
        assert harness.client_of(nodes, 1, db=1).get("key:1") == "one"
        rules = {"sharded:volatile-lru", "1:allkeys-lru"}
        harness.wait_until(lambda: set(client.config_get("maxmemory-databases")["maxmemory-databases"].split()) == rules,
                           10, "the eviction rule moves with the keys")

        client.flushall()
        assert "0:volatile-lru" in martlet(nodes, "restore", tmp_path / "disjoint", "--sharded")
        assert client.mget(*values, "other") == [*values.values(), b"sharded"]
