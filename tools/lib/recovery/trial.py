"""One fault on a new deployment, with all clients connected to the node that fails."""
import contextlib
import dataclasses
import math
import pathlib
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

from harness import can_bind, end_process, wait_until
from partitions.network import CLIENTS, Network, address_of, command_on, inside, rule
from partitions.servers import CLUSTER_PORT, PLAIN_PORT
from recovery import deployments, verdict
from recovery.clients import Client, Command
from recovery.deployments import NODES, SENTINEL_PORT, Deployment

FAULTS = ("kill", "hang", "cut-off")
ROUTES = {"sentinel-last": "Sentinel, failed node listed last", "sentinel-first": "Sentinel, failed node listed first",
          "haproxy": "HAProxy", "cluster": "Cluster port"}
WARM_UP_SECONDS = 3
Result = TypeVar("Result")


def on_client_host(function: Callable[[], Result]) -> Result:
    future: Future[Result] = Future()

    def work() -> None:
        try:
            future.set_result(function())
        except Exception as error:
            future.set_exception(error)

    inside(CLIENTS, work)
    return future.result(0)


class LeaderMoved(Exception):
    """The fault would have missed the clients."""


def run(deployment: Deployment, network: Network, fault: str, commands: dict[str, Command], seconds: float,
        path: pathlib.Path) -> dict[tuple[str, str], verdict.Recovery]:
    """Returns the recovery by route and client. Logs and each client's requests stay in `path`."""
    with contextlib.ExitStack() as stack:
        stack.callback(network.clear, fault)
        stack.callback(deployment.stop)
        deployment.start()
        wait_until(lambda: on_client_host(deployment.is_ready), 30, "the deployment is ready")
        time.sleep(WARM_UP_SECONDS)
        master = on_client_host(lambda: deployments.master_named_by(1))
        victim, *survivors = order = sorted(NODES, key=lambda node: address_of(node) != master)
        tags = on_client_host(lambda: [tag for node in order if (tag := deployments.tag_led_by(node))])
        if len(tags) < len(order):
            raise LeaderMoved

        (path / "haproxy.cfg").write_text(deployments.haproxy_configuration(order))
        with (path / "haproxy.log").open("wb") as log:
            stack.callback(end_process, subprocess.Popen(command_on(CLIENTS, "/usr/sbin/haproxy", "-db", "-f", path / "haproxy.cfg"),
                                                         stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        wait_until(lambda: not inside(CLIENTS, can_bind, PLAIN_PORT), 10, "HAProxy listens")

        sentinels = [f"{address_of(node)}:{SENTINEL_PORT}" for node in order]
        arguments = {"sentinel-last": ["sentinel", *reversed(sentinels)],
                     "sentinel-first": ["sentinel", *sentinels],
                     "haproxy": ["standalone", f"127.0.0.1:{PLAIN_PORT}"],
                     "cluster": ["cluster", *(f"{address_of(node)}:{CLUSTER_PORT}" for node in order)]}
        clients: dict[tuple[str, str], Client] = {}
        # One library at a time, since starting all at once can starve the servers into an election.
        for name, command in commands.items():
            for route in ROUTES:
                prefixes = [f"{tag}{len(clients)}" for tag in (tags if route == "cluster" else tags[:1])]
                clients[route, name] = Client([*command, *arguments[route]], prefixes, path / f"{route} {name}.log")
                stack.callback(clients[route, name].stop)
            wait_until(lambda: all(client.has_started() for client in clients.values()), 12,
                       lambda: f"{name} works: {[clients[route, name].requests[-1:] for route in ROUTES]}")
        time.sleep(WARM_UP_SECONDS)
        if on_client_host(lambda: {deployments.master_named_by(victim), deployments.slot_owner_named_by(victim, tags[0])}) != {master}:
            raise LeaderMoved

        if fault == "kill":
            deployment.hosts[victim].kill()
        elif fault == "hang":
            deployment.hosts[victim].pause()
        else:
            network.set(fault, [rule(*pair, "DROP") for peer in survivors for pair in ((victim, peer), (peer, victim))])
        begin = time.monotonic()
        time.sleep(seconds)
        exited = {label for label, client in clients.items() if client.has_exited()}
        for client in clients.values():
            client.stop()

        results = {}
        for (route, name), client in clients.items():
            if not client.is_supported:
                continue
            stored: set[str] = set()
            for tag in tags:
                keys = [request.key for request in client.requests if request.key.startswith(tag)]
                stored |= on_client_host(lambda: deployments.stored_keys(survivors[0], route == "cluster", keys))
            (path / f"{route} {name}.requests").write_text("".join(
                f"{request.sent - begin:.2f} {request.answered - begin:.2f} {'stored' if request.key in stored else 'absent'} {request.reply}\n"
                for request in client.requests))
            result = verdict.judge(client.requests, stored, tags[0], begin, begin + seconds)
            results[route, name] = dataclasses.replace(result, seconds=math.inf, symptom="the program exited") if (route, name) in exited else result
        return results
