"""What the tests of messages, events and tracking share."""
import binascii
import contextlib
import itertools
import re
import select

from compare_commands import show, split
from harness import PATIENCE, Closed, RawClient, wait_until

OK = b"+OK\r\n"


def decode(reply):
    """A reply as texts, numbers, lists and None. A map is a flat list, and an error is a text that begins with "-"."""
    def read(position):
        end = reply.index(b"\r\n", position)
        kind, line, position = reply[position:position + 1], reply[position + 1:end].decode("latin-1"), end + 2
        if kind == b"_" or (kind in b"$*" and line == "-1"):
            return None, position
        if kind in b"$=":
            return reply[position:position + int(line)].decode("latin-1"), position + int(line) + 2
        if kind in b"*~>%":
            items = []
            for _ in range(int(line) * (2 if kind == b"%" else 1)):
                item, position = read(position)
                items.append(item)
            return items, position
        return int(line) if kind == b":" else "-" + line if kind == b"-" else line, position
    return read(0)[0]


class Client(RawClient):
    """A connection that can also give replies decoded."""

    def __init__(self, port, protocol=2, source=None):
        super().__init__("127.0.0.1", port, 4 * PATIENCE, source)
        if protocol == 3:
            assert self.run("HELLO", 3).startswith(b"%")

    def next(self):
        return decode(self.reply())

    def ask(self, *words):
        return decode(self.run(*words))

    def ok(self, *words):
        reply = self.run(*words)
        assert reply == OK, (words, reply)

    def subscribe(self, *names, command="subscribe"):
        self.send(command, *names)
        for name in names:
            reply = self.next()
            assert reply[:2] == [command, name], reply
        return self

    def rest(self):
        """All that comes until the server closes the connection."""
        found = []
        try:
            while True:
                found.append(self.next())
        except (Closed, ConnectionError):
            return found

    def info(self, field):
        lines = self.ask("INFO").split("\r\n")
        return int(dict(line.split(":", 1) for line in lines if ":" in line)[field])


def connect(nodes, number, listener="plain", protocol=2):
    return Client(nodes.nodes[number - 1][f"{listener}_port"], protocol)


def loops_of(nodes):
    return 2 if "node.loops=2" in nodes.settings else 1


def slot(name):
    """The slot of a key or channel without a hash tag."""
    return binascii.crc_hqx(name.encode(), 0) % 16384


def slot_leaders(nodes):
    """A function that gives the number of the node that now leads a slot."""
    numbers = {node["cluster_port"]: node["number"] for node in nodes.nodes}
    with connect(nodes, 1, "cluster") as client:
        ranges = client.ask("CLUSTER", "SLOTS")
    return lambda slot: next(numbers[node[1]] for first, last, node, *_ in ranges if first <= slot <= last)


def leaders(nodes):
    """The same for the name of a key or channel."""
    leader = slot_leaders(nodes)
    return lambda name: leader(slot(name))


def names_at(nodes, number, prefix, count=1):
    """Names of channels or keys whose slots a node leads."""
    leader = leaders(nodes)
    names = (f"{prefix}{index}" for index in range(1000 * count))
    return list(itertools.islice((name for name in names if leader(name) == number), count))


def databases_at(nodes, number):
    """The databases of the plain listener that a node leads. Their slots are spread evenly."""
    leader = slot_leaders(nodes)
    return [database for database in range(16) if leader(database * 1024) == number]


def configure(nodes, name, value):
    """CONFIG SET, and waits until every node has the value."""
    with connect(nodes, 1) as client:
        client.ok("CONFIG", "SET", name, value)
        expected = client.ask("CONFIG", "GET", name)
    for node in nodes.nodes[1:]:
        with connect(nodes, node["number"]) as client:
            wait_until(lambda: client.ask("CONFIG", "GET", name) == expected, 10, f"node {node['number']} has {name}")


def waiting_replies(client):
    """The replies that have come already, as bytes; "closed" stands for the end of the connection."""
    found = []
    try:
        while client.buffer or select.select([client.socket], [], [], 0)[0]:
            found.append(client.reply())
    except (Closed, ConnectionError):
        found.append(b"closed")
    return found


def next_reply(client):
    try:
        return client.reply()
    except (Closed, ConnectionError):
        return b"closed"
    except TimeoutError:
        return b"nothing"


def first_difference(dialogue, ports, redis_port, protocol, comparable):
    """Where Martlet first sends other bytes than redis-server, or None."""
    steps = [step.strip() for step in re.split(r"[;\n]", dialogue) if step.strip()]
    names = sorted({step[0] for step in steps})
    with contextlib.ExitStack() as stack:
        ours = {name: stack.enter_context(Client(ports[name], protocol)) for name in names}
        theirs = {name: stack.enter_context(Client(redis_port, protocol)) for name in names}
        judge = stack.enter_context(Client(redis_port))
        our_ids, their_ids = ({name: side[name].ask("CLIENT", "ID") for name in names} for side in (ours, theirs))
        # The last PING brings out what Martlet has sent too much.
        for number, step in enumerate(steps + [f"{name} PING" for name in names]):
            if step[0] not in ours:
                continue
            for side, ids in ((ours, our_ids), (theirs, their_ids)):
                side[step[0]].send(*split(re.sub(r"<(\w)>", lambda found: str(ids[found[1]]), step[2:])))
            # redis-server has one thread: after two more requests it has sent all that the step causes.
            # MONITOR doesn't show CONFIG.
            for _ in range(2):
                judge.run("CONFIG", "GET", "port")
            for name in list(ours):
                for expected in waiting_replies(theirs[name]):
                    reply = next_reply(ours[name])
                    for other in names:
                        reply = reply.replace(b":%d\r\n" % our_ids[other], b":%d\r\n" % their_ids[other])
                    if comparable(reply) != comparable(expected):
                        return (f"  {'; '.join(steps[:number + 1])}\n    {name} gets, in RESP{protocol}, after `{step}`\n"
                                f"    redis:   {show(expected)}\n    martlet: {show(reply)}")
                    if reply == b"closed":
                        del ours[name]
    return None


def compare(dialogues, ports, redis_port, protocols=(2, 3), comparable=lambda reply: reply, reset=lambda: None):
    """Fails with all dialogues in which a connection gets other bytes from Martlet than from redis-server.

    Empty lines separate the dialogues, ";" or a new line the steps. A step is the letter of a connection and a command,
    in which <a> stands for the ID of connection a. `ports` has Martlet's port for each letter."""
    differences = []
    for dialogue in re.split(r"\n\s*\n", dialogues.strip()):
        for protocol in protocols:
            reset()
            if difference := first_difference(dialogue, ports, redis_port, protocol, comparable):
                differences.append(difference)
                break
    assert not differences, f"{len(differences)} dialogues differ:\n" + "\n".join(differences)
