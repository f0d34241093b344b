"""What a key holds, in a form that is equal on Martlet and on redis-server."""


def comparable(reply):
    """XINFO's reply without what only one of the servers tells, or what depends on how it keeps the stream."""
    fields = dict(zip(reply[::2], reply[1::2], strict=True))
    names = b"""length last-generated-id max-deleted-entry-id entries-added entries name last-delivered-id
        entries-read pending seen-time""".split()
    inner = fields.get(b"groups", fields.get(b"consumers", []))
    return [fields.get(name) for name in names], [comparable(part) for part in inner]


def contents(client, key):
    kind = client.type(key)
    return kind, {
        b"none": lambda: None,
        b"string": lambda: client.get(key),
        b"list": lambda: client.lrange(key, 0, -1),
        b"set": lambda: client.smembers(key),
        b"zset": lambda: client.zrange(key, 0, -1, withscores=True),
        b"hash": lambda: client.hgetall(key),
        b"stream": lambda: comparable(client.execute_command("XINFO", "STREAM", key, "FULL", "COUNT", 0)),
    }[kind]()
