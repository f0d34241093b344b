"""Debian's go-redis 5 gets the same results from a follower as from redis-server. This version has only RESP2."""
import os
import pathlib
import shutil
import subprocess

import pytest

from client_tours import PROGRAMS, assert_follower_matches_redis

GOPATH = pathlib.Path("/usr/share/gocode")


def test_go_redis(tmp_path):
    if not shutil.which("go") or not (GOPATH / "src/gopkg.in/redis.v5").exists():
        pytest.skip("needs tools/setup --extended")
    subprocess.run(["go", "build", "-o", tmp_path / "tour", PROGRAMS / "go-redis-tour.go"], check=True,
                   env={**os.environ, "GO111MODULE": "off", "GOPATH": str(GOPATH), "GOCACHE": str(tmp_path / "cache")})
    assert_follower_matches_redis(tmp_path / "tour")
