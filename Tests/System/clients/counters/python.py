"""usage: python.py redis|redis.asyncio|valkey|coredis|glide sentinel|standalone|cluster HOST:PORT..."""
import asyncio
import importlib
import inspect
import sys
from typing import Any

LIBRARY, MODE = sys.argv[1:3]
ADDRESSES = [(host, int(port)) for host, port in (word.split(":") for word in sys.argv[3:])]
library = importlib.import_module(LIBRARY)


async def serve(client: Any) -> None:
    while line := await asyncio.to_thread(sys.stdin.readline):
        try:
            reply = client.incr(line.strip())
            print(await reply if inspect.isawaitable(reply) else reply, flush=True)
        except Exception as error:
            print(type(error).__name__, *str(error).split(), flush=True)


async def redis_py() -> None:
    name = "Valkey" if LIBRARY == "valkey" else "Redis"
    if MODE == "sentinel":
        await serve(library.Sentinel(ADDRESSES).master_for("mymaster"))
    elif MODE == "cluster":
        await serve(getattr(library, f"{name}Cluster")(startup_nodes=[library.cluster.ClusterNode(*pair) for pair in ADDRESSES]))
    else:
        await serve(getattr(library, name)(host=ADDRESSES[0][0], port=ADDRESSES[0][1]))


async def coredis() -> None:
    if MODE == "sentinel":
        async with library.Sentinel(ADDRESSES) as sentinel, sentinel.primary_for("mymaster") as client:
            await serve(client)
    elif MODE == "cluster":
        async with library.RedisCluster(startup_nodes=[library.connection.TCPLocation(*pair) for pair in ADDRESSES]) as client:
            await serve(client)
    else:
        async with library.Redis(*ADDRESSES[0]) as client:
            await serve(client)


async def glide() -> None:
    # It would log to standard output.
    library.Logger.set_logger_config(library.LogLevel.OFF)
    nodes = [library.NodeAddress(*pair) for pair in ADDRESSES]
    if MODE == "sentinel":
        print("unsupported")
    elif MODE == "cluster":
        await serve(await library.GlideClusterClient.create(library.GlideClusterClientConfiguration(nodes)))
    else:
        await serve(await library.GlideClient.create(library.GlideClientConfiguration(nodes)))


asyncio.run({"coredis": coredis, "glide": glide}.get(LIBRARY, redis_py)())
