#!/usr/bin/env python3
"""Keyspace events: beside redis-server on one node, and who gets which on three."""
import collections
import contextlib
import re

import redis
from redis.keyspace_notifications import ClusterKeyspaceNotifications

import event_cases
from compare_commands import split
from harness import CALM, Suite, cluster, redis_server, request, wait_until
from messages import Client, configure, connect, databases_at, leaders

alone, three = Suite("events"), Suite("events")
SETTING = "notify-keyspace-events"


def cases_of(group):
    return [case.strip() for case in re.split(r"[|\n]", group[1]) if case.strip()]


def commands_of(case):
    return [split(command) for command in case.split(";") if command.strip()]


class Server:
    """Martlet or redis-server, with a subscriber to all events."""

    def __init__(self, stack, port):
        self.client, self.waiter, self.subscriber = (stack.enter_context(Client(port)) for _ in range(3))
        self.subscriber.subscribe("__key*@*__:*", command="psubscribe")
        self.letters = None

    def listen_to(self, letters):
        if letters != self.letters:
            self.client.ok("CONFIG", "SET", SETTING, letters)
            self.letters = letters

    def events(self, databases=(0,)):
        """The events since the last call, as "K0 key event" and "E0 event key".

        A database's events come in order, so all of them are there when that of one more write is."""
        if not {"K", "E", "A"} <= set(self.letters):
            self.listen_to("KEA")
        for database in databases:
            self.waiter.send_raw(request(["SELECT", database]) + request(["SET", "end", 1]))
            assert [self.waiter.next(), self.waiter.next()] == ["OK", "OK"]
        found = []
        while not found or found[-1] != f"E{databases[-1]} set end":
            found.append(self.event())
        return [event for event in found if "end" not in event.split(" ")]

    def event(self):
        _, _, channel, text = self.subscriber.next()
        kind, database, name = re.fullmatch(r"__key(space|event)@(\d+)__:(.*)", channel, re.DOTALL).groups()
        return f"{'K' if kind == 'space' else 'E'}{database} {name} {text}"

    def run(self, letters, before, case):
        """The events of a case."""
        commands = [["FLUSHDB"], *commands_of(before)]
        self.client.send_raw(b"".join(map(request, commands)))
        for command in commands:
            assert not self.client.reply().startswith(b"-"), command
        self.events()
        self.listen_to(letters)
        is_waiting = False
        for command in commands_of(case):
            if command[0] == b"&":
                self.waiter.send(*command[1:])
                is_waiting = wait_until(lambda: self.client.info("blocked_clients"), 5, f"{command} waits")
                continue
            reply = self.client.run(*command)
            assert not re.match(rb"-ERR (unknown|syntax)", reply), (case, reply)
        if is_waiting:
            assert not self.waiter.reply().startswith(b"-"), case
        return self.events((5, 0) if "SELECT 5" in case else (0,))


def assert_same(results):
    """Fails with all cases that differ. A result is a case, Martlet's events and redis-server's."""
    def shown(events, others):
        # Mostly the two kinds of channels say the same, and one of them is enough to read.
        short, other = ([event for event in each if event[0] == "E"] for each in (events, others))
        return ", ".join(map(ascii, short if short != other else events)).replace("'", "") or "(none)"

    differences = [f"  {case}\n    redis:   {shown(theirs, ours)}\n    martlet: {shown(ours, theirs)}"
                   for case, ours, theirs in results if ours != theirs]
    assert not differences, f"{len(differences)} of {len(results)} cases differ:\n" + "\n".join(differences)
    assert any(theirs for _, _, theirs in results), "no case has an event"


def compare(servers, letters, group):
    results = [(case, *(server.run(letters, group[0], case) for server in servers)) for case in cases_of(group)]
    assert_same(results)
    return results


@alone.test_each(*event_cases.WRITES)
def writes(name, servers):
    """the events and their order are redis-server's"""
    compare(servers, "KEAn", event_cases.WRITES[name])


@alone.test
def no_command_is_left_out(servers):
    """each command that writes, and that redis-server has too, is in a case; one with events, if it has any"""
    def writing(server):
        commands = server.client.ask("COMMAND")
        return {each[0] for command in commands for each in (command, *command[9]) if "write" in each[2]}

    tried, heard = set(), set()
    for group in event_cases.WRITES.values():
        for case in cases_of(group):
            commands = commands_of(case)
            names = {b"|".join(command[:count]).lower().decode("latin-1") for command in commands for count in (1, 2)}
            tried |= names
            if len(commands) == 1 and commands[0][0].lower().decode() not in heard - {"xgroup"}:
                heard |= names if servers[1].run("KEA", group[0], case) else set()
    both = writing(servers[0]) & writing(servers[1])
    assert len(both) > 90, both
    assert not both - tried, f"without a case: {sorted(both - tried)}"
    assert both - heard == event_cases.SILENT, f"without an event: {sorted(both - heard)}"


@alone.test
def misses(servers):
    """keymiss comes for the same commands as from redis-server"""
    compare(servers, "KEAm", event_cases.MISSES)


@alone.test
def letters(servers):
    """each letter of the setting chooses the same events"""
    results = []
    for letters in ["", "K", "E", "A", "KA", "EA", "KEAnm", "Kg$", "Elh", *(f"KE{letter}" for letter in "g$lshztxednm")]:
        results.append((letters, *(server.run(letters, *event_cases.EACH_CLASS) for server in servers)))
    assert_same(results)


@alone.test
def expiry(servers):
    """expired comes once for a key of any type, whether or not somebody asks for the key"""
    def run(server, case):
        server.client.ok("FLUSHDB")
        server.events()
        server.listen_to("KEAn")
        for command in commands_of(case):
            if command == [b"expires"]:
                wait_until(lambda: server.client.ask("EXISTS", "d") == 0, 5, "the key expires")
            else:
                server.client.run(*command)
        found = []
        while "E0 expired d" not in found:
            found.append(server.event())
        return found + server.events()

    cases = [f"MULTI; {write}; PEXPIRE d 20; EXEC"
             for write in ("SET d v", "HSET d f v", "RPUSH d a", "SADD d a", "ZADD d 1 a", "XADD d 1 f v")]
    cases += [f"SET d v PX 20; expires; {write}" for write in ("GET d", "SET d w", "RPUSH d a", "DEL d", "PERSIST d")]
    cases += ["MULTI; SET e v PX 1000; RENAME e d; PEXPIRE d 20; EXEC"]
    assert_same([(case, *(run(server, case) for server in servers)) for case in cases])


def read_until(subscriber, last):
    """The (channel, text) of what comes until each of `last` has come."""
    found, missing = [], set(last)
    while missing:
        try:
            found.append(tuple(subscriber.next()[-2:]))
        except TimeoutError:
            raise AssertionError(f"{len(missing)} events don't come: {sorted(missing)[:5]}") from None
        missing.discard(found[-1])
    return found


def by_channel(events):
    found = collections.defaultdict(list)
    for channel, text in events:
        found[channel].append(text)
    return dict(found)


def write_everywhere(nodes, keys, numbers=(1, 2, 3)):
    """Sets the keys in all 16 databases, through each node in turn; returns the events."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect(nodes, number)) for number in numbers]
        for index, key in enumerate(keys):
            for database in range(16):
                clients[index % len(clients)].ok("SELECT", database)
                clients[index % len(clients)].ok("SET", key, 1)
    return [(f"__keyevent@{database}__:set", key) for key in keys for database in range(16)]


def write_sharded(nodes, keys):
    leader = leaders(nodes)
    with contextlib.ExitStack() as stack:
        clients = {number: stack.enter_context(connect(nodes, number, "cluster")) for number in (1, 2, 3)}
        for key in keys:
            clients[leader(key)].ok("SET", key, 1)
    return [("__keyevent@0__:set", key) for key in keys]


@three.test
def plain_listener(nodes):
    """on the plain listener of any node each event of the 16 databases comes once, in order, and none of port 7000"""
    with contextlib.ExitStack() as stack:
        subscribers = []
        for number in (1, 2, 3):
            by_pattern, by_name = (stack.enter_context(connect(nodes, number, protocol=each)) for each in (2, 3))
            subscribers += [by_pattern.subscribe("__keyevent@*__:set", command="psubscribe"),
                            by_name.subscribe(*(f"__keyevent@{database}__:set" for database in range(16)))]
        write_sharded(nodes, [f"sharded{index}" for index in range(50)])
        expected = write_everywhere(nodes, [f"key{index}" for index in range(6)])
        for subscriber in subscribers:
            assert by_channel(read_until(subscriber, expected)) == by_channel(expected)


@three.test
def expiry_on_three(nodes):
    """expired comes once on every node, though each of them removes the key"""
    with contextlib.ExitStack() as stack:
        client, *subscribers = (stack.enter_context(connect(nodes, number)) for number in (1, 1, 2, 3))
        for subscriber in subscribers:
            subscriber.subscribe("__keyspace@0__:short")
        for _ in range(3):
            client.ok("SET", "short", 1, "PX", 20)
            for subscriber in subscribers:
                assert [subscriber.next()[2] for _ in range(3)] == ["set", "expire", "expired"]


@three.test
def cluster_listener(nodes):
    """on the cluster listener a node tells only of the shards that it leads"""
    leader = leaders(nodes)
    with contextlib.ExitStack() as stack:
        subscribers = []
        for number in (1, 2, 3):
            by_pattern, by_name = (stack.enter_context(connect(nodes, number, "cluster")) for _ in range(2))
            subscribers += [(number, by_pattern.subscribe("__keyevent@*", command="psubscribe")),
                            (number, by_name.subscribe("__keyevent@0__:set"))]
        write_everywhere(nodes, ["plain"])
        events = write_sharded(nodes, [f"key{index}" for index in range(150)])
        for number, subscriber in subscribers:
            expected = [event for event in events if leader(event[1]) == number]
            assert expected and sorted(read_until(subscriber, expected)) == sorted(expected), number


@three.test
def cluster_client(nodes):
    """redis-py's ClusterKeyspaceNotifications gets each event once"""
    with redis.RedisCluster("127.0.0.1", nodes.nodes[0]["cluster_port"]) as client, \
            ClusterKeyspaceNotifications(client) as notifications:
        notifications.subscribe_keyspace("user:*")
        found = []

        def has(keys):
            while event := notifications.get_message(timeout=0.02):
                found.append((event.key, event.event_type))
            return {key for key, _ in found} >= set(keys)

        # The client doesn't wait until its subscriptions are confirmed.
        probes = [f"user:probe{index}" for index in range(50)]
        wait_until(lambda: write_sharded(nodes, probes) and has(probes), 10, "all nodes tell of their keys")
        keys = [f"user:{index}" for index in range(100)]
        for key in keys:
            client.hset(key, "name", "x")
        wait_until(lambda: has(keys), 10, "an event for each key")
        assert sorted(event for event in found if event[0] not in probes) == sorted((key, "hset") for key in keys)


@three.test
def leader_stops(nodes):
    """when a leader is stopped or killed, a subscriber stays and misses nothing"""
    assert databases_at(nodes, 3)
    with connect(nodes, 1) as subscriber:
        subscriber.subscribe("__keyevent@*__:set", command="psubscribe")
        expected = write_everywhere(nodes, ["before"])
        nodes.restart(3)
        nodes.wait_ready()
        expected += write_everywhere(nodes, ["after"])
        assert by_channel(read_until(subscriber, expected)) == by_channel(expected)
        assert databases_at(nodes, 2)
        nodes.kill(2)
        expected = write_everywhere(nodes, ["killed"], (1,))
        assert by_channel(read_until(subscriber, expected)) == by_channel(expected)


with cluster(1, ["durability=periodic"]) as nodes, redis_server() as (port, _), contextlib.ExitStack() as stack:
    servers = [Server(stack, each) for each in (nodes.nodes[0]["plain_port"], port)]
    for server in servers:
        server.listen_to("KEA")
    alone.check_all(servers)
with cluster(3, [*CALM, "durability=periodic"]) as nodes:
    nodes.hold_leaders()
    configure(nodes, SETTING, "KEA")
    three.check_all(nodes)
three.end()
