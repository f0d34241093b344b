#!/usr/bin/env python3
"""Redis's own units acl, acl-v2, auth and tls, each on a new server. Tests/RedisSuite/skip-access.txt says what is left out."""
import contextlib
import pathlib
import shutil
import tempfile

from certificates import RSA, Authority
from followers import follower_port
from harness import CALM, Suite, cluster, folder, redis_server
from redis_suite import FOLDER, Skips, check_judge, fetch, judge, run_unit, suite_with

suite = Suite("redis_access")
skips = Skips((FOLDER / "skip-access.txt").read_text())


def source(unit):
    """The unit without what starts a server of its own: files of users, and replicas."""
    text = pathlib.Path(fetch(), f"tests/unit/{unit}.tcl").read_text().partition("set server_path")[0]
    # There is no MIGRATE; the other lines of its test stay.
    text = "".join(line for line in text.splitlines(keepends=True) if " MIGRATE " not in line)
    # With one database redis-server fails in the test of DEBUG, whose subcommands Martlet lacks.
    changes = {"acl": {"test {ACLs can block all DEBUG subcommands except one}": "if 0", "} {*NOPERM*debug*}": "}"},
               "auth": {'start_server {tags {"masterauth"}}': "if 0",
                        # The suite has set the password on this connection, which stays logged in.
                        "test {AUTH fails when a wrong": "reconnect; test {AUTH fails when a wrong"},
               "tls": {"test {TLS: Verify tls-cert-file is also used as a client cert if none specified}": "if 0"}}
    for old, new in changes.get(unit, {}).items():
        assert old in text, old
        text = text.replace(old, new)
    return text.replace(" external:skip", "")


def check(unit, node_count=1, authority=None):
    skipped = skips.names.get(unit, [])
    flags = ["--singledb", *["--tls"] * bool(authority)]
    with contextlib.ExitStack() as stack:
        file = stack.enter_context(tempfile.NamedTemporaryFile("w"))
        file.write(source(unit))
        file.flush()
        place = stack.enter_context(suite_with(unit, file.name))
        settings, options = list(CALM), []
        if authority:
            shutil.copytree(authority.path, f"{place}/tests/tls")
            settings += authority.settings(checks_clients=True)
            options += authority.redis_options(checks_clients=True)
        port, _ = stack.enter_context(redis_server(*options, tls=bool(authority)))
        theirs = run_unit(place, unit, port, flags)
        nodes = stack.enter_context(cluster(node_count, settings))
        port = follower_port(nodes) if node_count > 1 else nodes.nodes[0]["plain_port"]
        ours = run_unit(place, unit, port, flags, skipped)
    print(f"       {unit}: {ours.passed.total()} passed, {ours.skipped.total()} skipped; redis-server: {theirs.passed.total()} passed")
    problems = skips.errors + judge(ours, theirs, skipped) + [name for name in skipped if name not in theirs.passed]
    assert not problems, "\n".join(problems)


@suite.test_each("acl", "acl-v2", "auth")
def on_three_nodes(unit):
    """passes what redis-server does, on a follower of three nodes"""
    check(unit, node_count=3)


@suite.test
def tls():
    """tls passes what redis-server does"""
    with folder() as path:
        check("tls", authority=Authority(path / "tls", RSA))


check_judge()
suite.check_all()
suite.end()
