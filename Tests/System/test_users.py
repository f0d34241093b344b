#!/usr/bin/env python3
"""Users and their rights, on three nodes with two loops each."""
import concurrent.futures
import contextlib
import hashlib
import json
import os
import random
import subprocess

import redis

from compare_commands import NAMES, SCRIPTS, split
from growing_clients import Checker
from harness import (CALM, MARTLET, ROUND_ROBIN, Closed, RawClient, Suite, admin, cluster, end_process, folder, free_base_port, redis_server,
                     wait_until)

suite = Suite("users")

PASSWORD = "of the settings"
OK = b"+OK\r\n"
WRONG = b"-WRONGPASS"


def connect(nodes, number, user="default", password=PASSWORD, listener="plain_port"):
    client = RawClient("127.0.0.1", nodes.nodes[number - 1][listener], 30)
    assert client.run("AUTH", user, password) == OK
    return client


def login(port, user, password):
    with RawClient("127.0.0.1", port, 30) as client:
        return client.run("AUTH", user, password)


def logins(nodes, user, password):
    return {login(node["plain_port"], user, password)[:10] for node in nodes.nodes}


def set_user(nodes, rules, number=1):
    with connect(nodes, number) as client:
        assert client.run("ACL", "SETUSER", *rules.split()) == OK


@suite.test
def at_once(nodes):
    """a change holds on all nodes when it is answered"""
    for number in range(30):
        set_user(nodes, f"turn reset on >p{number}", number % 3 + 1)
        assert logins(nodes, "turn", f"p{number}") == {OK}
        assert logins(nodes, "turn", f"p{number - 1}") == {WRONG}


@suite.test
def at_the_same_time(nodes):
    """changes of one user through all nodes at the same time don't undo each other"""
    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        list(pool.map(lambda number: set_user(nodes, f"many ~key{number}", number % 3 + 1), range(45)))
    with connect(nodes, 2) as client:
        keys = client.run("ACL", "GETUSER", "many").split(b"\r\n")
    assert sorted(keys[keys.index(b"keys") + 2].split()) == sorted(b"~key%d" % number for number in range(45))


@suite.test_each(1, 2, 3)
def rights(number, nodes):
    """rights hold in transactions, scripts, functions and SORT, whichever node does the work"""
    set_user(nodes, "app reset on >pw ~app:* %R~shared &news +@all -@dangerous +sort -incrby")
    library = "#!lua name=lib\nredis.register_function('put', function(keys, words) return redis.call('SET', words[1], 1) end)"
    with connect(nodes, number) as root, connect(nodes, number, "app", "pw") as client:
        assert root.run("FUNCTION", "LOAD", "REPLACE", library) == b"$3\r\nlib\r\n"
        root.run("MSET", "secret", "s", "shared", "x")
        assert client.run("MGET", "shared", "app:none") == b"*2\r\n$1\r\nx\r\n$-1\r\n"
        assert client.run("FCALL", "put", 0, "app:1") == OK
        script = "return redis.call(unpack(ARGV))"
        sha = root.run("SCRIPT", "LOAD", script).split()[1]
        for words in (["GET", "secret"], ["SET", "shared", 1], ["COPY", "secret", "app:2"], ["INCRBY", "app:1", 1],
                      ["SORT", "app:list", "GET", "sec*"], ["PUBLISH", "other", 1], ["KEYS", "*"]):
            assert client.run(*words).startswith((b"-NOPERM", b"-ERR GET option")), words
            for start in (["EVAL", script], ["EVALSHA", sha], ["EVAL_RO", script]):
                denied = (b"-ERR The user executing", b"-ERR GET option")
                assert client.run(*start, 0, *words).startswith(denied), (start, words)
                replies = [client.run(*request) for request in (["MULTI"], [*start, 0, *words], ["EXEC"])]
                assert replies[2][4:].startswith(denied), (start, words, replies)
        assert client.run("FCALL", "put", 0, "secret").startswith(b"-ERR The user executing")
        check = "return {redis.acl_check_cmd('get', 'shared') and 1 or 0, redis.acl_check_cmd('get', 'secret') and 1 or 0}"
        assert client.run("EVAL", check, 0) == b"*2\r\n:1\r\n:0\r\n"
        # Longer than a part of the log.
        assert client.run("EVAL", script, 0, "SET", "secret", "x" * 600_000).startswith(b"-ERR The user executing")
        for words in (["MULTI"], ["SET", "app:1", 2], ["GET", "shared"], ["PING"]):
            client.run(*words)
        set_user(nodes, "app resetkeys ~app:* -ping", number % 3 + 1)
        replies = client.run("EXEC").split(b"\r\n")
        assert [reply[:7] for reply in replies[:4]] == [b"*3", b"+OK", b"-NOPERM", b"-NOPERM"], replies
        assert root.run("MGET", "secret", "shared", "app:2") == b"*3\r\n$1\r\ns\r\n$1\r\nx\r\n$-1\r\n"
        assert b"secret" in root.run("ACL", "LOG", 100)
    assert b'martlet_denials_total{instance="node-%d",reason="key"} 0' % number not in admin(nodes.nodes[number - 1], "/metrics")[1]


@suite.test
def own_categories(nodes):
    """@lock, @rate and @cache are categories, and Redis's commands that Martlet lacks may be named"""
    set_user(nodes, "tools reset on >pw ~* +@lock +@rate +@cache -shutdown -cluster|meet")
    with connect(nodes, 1) as root:
        for category in ("lock", "rate", "cache"):
            names = root.run("ACL", "CAT", category).split(b"\r\n")[2::2]
            assert names and not any(b"NOPERM" in reply or b"no permissions" in reply for reply in (
                root.run("ACL", "DRYRUN", "tools", name, *"k 1 1 1".split()) for name in names)), names
        assert b"no permissions" in root.run("ACL", "DRYRUN", "tools", "GET", "k")
        assert root.run("ACL", "SETUSER", "all", *(f"-{name}" for name in NAMES.read_text().split())) == OK


@suite.test
def as_redis(nodes):
    """DRYRUN says what redis-server says, of every request of the command scripts and for users with random rules"""
    requests = {tuple(split(line.removeprefix("~ "))) for path in SCRIPTS.glob("*.txt") for line in path.read_text().splitlines()
                if line.removeprefix("~ ")[:1].isupper()}
    requests |= {tuple(line.encode().split()) for line in (
        "SORT a STORE b", "SORT b STORE a", "EVAL x 1 b", "EVAL_RO x 1 a", "EVAL x -1 b", "EVAL x 3 b b",
        "GEORADIUS a 0 0 1 m STORE b", "GEORADIUS b 0 0 1 m STOREDIST a", "SET b 1 GET", "BITFIELD a GET u1 0")}
    # Redis 7.0 overlooks the key of a PFMERGE without sources, checks a STORE that a later STOREDIST replaces, and lacks an option of ZRANK.
    requests = {words for words in requests if not (
        words[0] == b"PFMERGE" and len(words) == 2 or {b"STORE", b"STOREDIST"} <= set(words) or words[0].endswith(b"RANK") and len(words) > 3)}
    draw = random.Random(32)
    users = [["+@all", "%R~[a-k]*", "%W~[b-z]*", "&[a-m]*"], ["+@all", "(%R~* +@all)", "(%W~[a-l]* +@all)"]]
    with redis_server() as (port, _), RawClient("127.0.0.1", port) as theirs, connect(nodes, 1) as ours:
        categories = [b"@" + name for name in theirs.run("ACL", "CAT").split(b"\r\n")[2::2]]
        names = [name.encode() for name in NAMES.read_text().split()]
        users += [["~*", "&*", *(draw.choice([b"+", b"+", b"-"]) + draw.choice(draw.choice([categories, names])) for _ in range(25))]
                  for _ in range(6)]
        different, denied = [], 0
        for rules in users:
            for client in (theirs, ours):
                assert client.run("ACL", "SETUSER", "compared", "reset", *rules) == OK
            for words in sorted(requests):
                expected, found = (client.run("ACL", "DRYRUN", "compared", *words) for client in (theirs, ours))
                denied += b"no permissions" in expected
                # One of them lacks the command, or Redis overlooks the patterns of SORT.
                if expected != found and not any(text in expected + found for text in (b"' not found", b"option of SORT")):
                    different.append((rules[:3], words[:9], expected, found))
    print(f"       {len(requests)} requests for {len(users)} users, {denied} denied")
    assert not different and denied > 1000, f"{len(different)}: " + "\n".join(map(str, different[:15]))


@suite.test
def closed(nodes):
    """who is removed is closed on all nodes, also while it waits; so is a subscriber that loses its channel"""
    set_user(nodes, "gone reset on >pw ~* &* +@all")
    set_user(nodes, "listener reset on >pw &a &b +@all")
    with contextlib.ExitStack() as stack:
        gone = [stack.enter_context(connect(nodes, number, "gone", "pw")) for number in (1, 2, 3, 3)]
        gone[1].send("BLPOP", "nothing", 0)
        listeners = [stack.enter_context(connect(nodes, 3, "listener", "pw")) for _ in "ab"]
        for client, channel in zip(listeners, "ab", strict=True):
            client.run("SUBSCRIBE", channel)
        assert gone[0].run("ACL", "DELUSER", "gone", "nobody") == b":1\r\n"
        set_user(nodes, "listener resetchannels &b")
        assert all(client.is_closed(20) for client in (*gone, listeners[0]))
        assert b"pong" in listeners[1].run("PING")
        with connect(nodes, 3) as root:
            assert root.run("CLIENT", "KILL", "USER", "listener") == b":1\r\n"


@suite.test
def new_password(nodes):
    """the password is changed as docs/security.md says, under load, and no client sees an error"""
    set_user(nodes, "load reset on >old ~* +@all -@dangerous")
    password = ["old"]

    class Changing(redis.CredentialProvider):
        def get_credentials(self):
            return "load", password[0]

    class Reconnecting:
        def __init__(self, port):
            self.port = port

        def execute_command(self, *words):
            with redis.Redis(port=self.port, credential_provider=Changing(), socket_timeout=30) as client:
                return client.execute_command(*words)

    checkers = [Checker(f"node{node['number']}", Reconnecting(node["plain_port"])) for node in nodes.nodes]

    def go_on():
        counts = [checker.done for checker in checkers]
        wait_until(lambda: all(checker.done > count + 110 for checker, count in zip(checkers, counts, strict=True)), 30, "load")

    for checker in checkers:
        checker.start()
    go_on()
    set_user(nodes, "load >new")
    password[0] = "new"
    go_on()
    set_user(nodes, "load <old")
    go_on()
    for checker in checkers:
        checker.finish()
        assert not checker.errors, checker.errors[:5]
    assert logins(nodes, "load", "old") == {WRONG}


@suite.test
def hidden(nodes):
    """no password is in the slow log, and none can be read back"""
    with connect(nodes, 1) as root:
        assert root.run("CONFIG", "SET", "slowlog-log-slower-than", 0) == OK
        root.run("ACL", "SETUSER", "quiet", ">hush-1")
        root.run("CONFIG", "SET", "tls-key-file-pass", "hush-2")
        root.run("CONFIG", "SET", "requirepass", "hush-3", "timeout", 0)
        shown = root.run("SLOWLOG", "GET", 100) + root.run("CONFIG", "GET", "*") + root.run("ACL", "LIST")
        assert root.run("CONFIG", "SET", "slowlog-log-slower-than", 10000) == OK
        assert b"(redacted)" in shown and b"hush" not in shown and PASSWORD.encode() not in shown
        assert root.run("CONFIG", "SET", "requirepass", root.run("CONFIG", "GET", "requirepass").split(b"\r\n")[-2]) == OK
        assert logins(nodes, "default", PASSWORD) == {OK} and logins(nodes, "default", "(redacted)") == {WRONG}
        assert len({root.run("ACL", "GENPASS") for _ in range(20)}) == 20


@suite.test
def restored(nodes):
    """a backup has the users; unasked, its restore replaces none and gives none to a cluster in use"""
    set_user(nodes, "kept reset on >pw ~k\xe4* (+get ~x) +@read")
    set_user(nodes, "saver reset on >pw ~* &* +@all")
    set_user(nodes, "backup reset on >pw %R~* +@connection +cluster|slots +backup.cluster +backup.shard +backup.read")

    def run(where, user, *command, status=0):
        done = subprocess.run(
            [MARTLET, *command, path / "file", "--connect", f"127.0.0.1:{where.nodes[0]['cluster_port']}", "--user", user],
            env=dict(os.environ, REDISCLI_AUTH="pw"), capture_output=True, text=True, timeout=120)
        assert done.returncode == status, done.stderr
        return done

    with folder() as path, cluster(1) as other, connect(nodes, 1) as root:
        assert root.run("SET", "saved", 1) == OK
        other.wait_ready()
        with other.connect() as client:
            assert client.run("ACL", "SETUSER", "saver", "on", ">pw", ">more", "~*", "+@all") == OK
            assert client.run("ACL", "SETUSER", "backup", "off") == OK
            run(nodes, "backup", "backup", "--out")
            done = run(other, "saver", "restore")
            assert "not restored: user saver" in done.stderr and "users backup:" in done.stderr and "kept" in done.stdout, done
            assert client.run("ACL", "GETUSER", "kept") == root.run("ACL", "GETUSER", "kept")
            assert client.run("ACL", "DELUSER", "kept") == b":1\r\n"
            assert "--replace-users" in run(other, "saver", "restore", "--replace").stderr
            assert b"kept" not in client.run("ACL", "USERS") and logins(other, "backup", "pw") == {WRONG}
            run(other, "saver", "restore", "--replace", "--replace-users")
            assert b"kept" in client.run("ACL", "USERS") and login(other.nodes[0]["plain_port"], "backup", "pw") == OK
            assert client.run("ACL", "SETUSER", "saver", "-acl") == OK
            assert "NOPERM" in run(other, "saver", "restore", "--replace", "--replace-users", status=69).stderr
        assert login(other.nodes[0]["plain_port"], "saver", "more") == OK


@suite.test
def away(nodes):
    """a node that was away never takes a password that was removed meanwhile, and users outlast a restart of all"""
    set_user(nodes, "moved reset on >old ~* +@all")
    nodes.kill(3)
    set_user(nodes, "moved <old >new")
    port, seen = nodes.nodes[2]["plain_port"], set()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        restart = pool.submit(nodes.restart, 3)
        while not restart.done():
            with contextlib.suppress(OSError, Closed), RawClient("127.0.0.1", port, 30) as client:
                client.send("AUTH", "moved", "old")
                client.send("SET", "stolen", 1)
                client.reply()
                seen.add(client.reply()[:7])
    assert OK not in seen and seen, seen
    nodes.local("stop")
    nodes.start()
    nodes.wait_ready()
    assert logins(nodes, "moved", "new") == {OK} and logins(nodes, "moved", "old") == {WRONG}


@suite.test
def alone(nodes):
    """a node that starts without a majority accepts no password until its users are current"""
    set_user(nodes, "leaked reset on >old ~* +@all")
    set_user(nodes, "leaked <old >new")
    for number in (1, 2, 3):
        nodes.kill(number)
    nodes.restart(3)
    port = nodes.nodes[2]["plain_port"]
    try:
        assert [login(port, "leaked", word)[:8] for word in ("old", "new")] == [b"-LOADING"] * 2
    finally:
        nodes.start()
        nodes.wait_ready()
    wait_until(lambda: login(port, "leaked", "new") == OK, 10, "the node has the current users")
    assert login(port, "leaked", "old")[:10] == WRONG


@suite.test
def default_user(_):
    """default follows security.password until that is taken away, and security.unlock lets a locked-out operator in"""
    base = free_base_port()
    listeners = [f"--listen.{name}=127.0.0.1:{base + number}" for number, name in enumerate(("plain", "cluster", "peer", "admin"))]

    @contextlib.contextmanager
    def server(path, password, *flags):
        process = subprocess.Popen([MARTLET, "serve", f"--node.data-dir={path}", f"--security.password={password}", *listeners, *flags],
                                   stderr=subprocess.DEVNULL)
        try:
            wait_until(lambda: admin({"admin_port": base + 3}, "/readyz")[0] == 200, 30, "the node is ready")
            with RawClient("127.0.0.1", base, 30) as client:
                yield client
        finally:
            end_process(process)

    with folder() as path:
        with server(path, "first") as client:
            assert client.run("AUTH", "first") == OK
            assert client.run("ACL", "SETUSER", "default", "-flushall", ">extra") == OK
        with server(path, "second") as client:
            assert [client.run("AUTH", word)[:10] for word in ("first", "extra", "second")] == [WRONG, OK, OK]
            assert hashlib.sha256(b"second").hexdigest().encode() in client.run("ACL", "LIST")
            assert client.run("ACL", "SETUSER", "default", "<second", "-acl") == OK
        with server(path, "second") as client:
            assert [client.run("AUTH", word)[:10] for word in ("second", "extra")] == [WRONG, OK]
            assert client.run("ACL", "SETUSER", "default", "+acl").startswith(b"-NOPERM")
        with server(path, "second", "--security.unlock") as client:
            assert client.run("AUTH", "second") == OK
            assert client.run("ACL", "SETUSER", "default", "+acl") == OK
            wait_until(lambda: "security.unlock" in str(json.loads(admin({"admin_port": base + 3}, "/topology")[1])["warnings"]),
                       10, "the status warns of it")
        with server(path, "second") as client:
            assert client.run("AUTH", "extra") == OK
            assert client.run("ACL", "WHOAMI") == b"$7\r\ndefault\r\n"
            assert client.run("FLUSHALL").startswith(b"-NOPERM")


if __name__ == "__main__":
    with cluster(3, [*CALM, "node.loops=2", ROUND_ROBIN, f"security.password={PASSWORD}"]) as three:
        suite.check_all(three)
    suite.end()
