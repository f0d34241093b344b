"""Jedis gets the same results from a follower as from redis-server, in RESP2 and RESP3.

Debian does not package Jedis, so this file is in neither test tier. CONTRIBUTING.md has the command that runs it.
"""
import os
import shutil

import pytest

from client_tours import PROGRAMS, assert_follower_matches_redis


def test_jedis():
    classpath = os.environ.get("JEDIS_CLASSPATH")
    if not classpath or not shutil.which("javac"):
        pytest.fail("needs a JDK, and Jedis 5.2 with its dependencies in JEDIS_CLASSPATH; see CONTRIBUTING.md", pytrace=False)
    assert_follower_matches_redis("java", "-XX:TieredStopAtLevel=1", "-cp", classpath, PROGRAMS / "JedisTour.java")
