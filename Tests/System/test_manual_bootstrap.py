"""`martlet cluster init`, and the empty nodes that wait for it."""
import shutil
import subprocess

import pytest

from harness import MARTLET, admin, cluster, wait_until
from test_founding import SECRET, Server, seed_flags, servers

MANUAL = "--cluster.bootstrap=manual"


def init(node: Server, *options: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([MARTLET, "cluster", "init", f"--connect=127.0.0.1:{node.admin_port}", *options],
                          capture_output=True, text=True, timeout=120)


def test_one_init_bootstraps_all_seeds() -> None:
    with servers() as nodes:
        first, second, third = nodes
        first.start(*seed_flags(nodes))
        first.wait_unready("no answer from")
        early = init(first, "--timeout=0")
        assert early.returncode == 69 and third.peer in early.stderr
        for node in (second, third):
            node.start(*seed_flags(nodes))
        for node in nodes:
            node.wait_unready("martlet cluster init")
        assert "bootstrapped cluster" in init(second).stdout
        for node in nodes:
            node.wait_ready()
        assert first.run("SET", "key", "1") == b"+OK\r\n"
        again = init(third)
        assert again.returncode == 0 and "nothing was changed" in again.stdout

        # Joining needs no init.
        first.empty()
        first.start(*seed_flags(nodes))
        first.wait_unready("martlet cluster replace")

        for node in nodes:
            node.process.kill()
            node.empty()
        for node in nodes:
            node.start(*seed_flags(nodes))
        for node in nodes:
            node.wait_unready("martlet cluster init")
        assert first.run("SET", "key", "2").startswith(b"-LOADING ")


def test_a_local_cluster_bootstraps_only_once() -> None:
    with cluster(1, settled=False) as local:
        local.kill(1)
        shutil.rmtree(local.path / "node-1/data")
        local.restart(1)
        wait_until(lambda: b"martlet cluster init" in admin(local.nodes[0], "/readyz")[1], 30, "the node waits")


@pytest.mark.parametrize("is_own_seed", [False, True])
def test_emptied_first_node_accepts_no_write(is_own_seed: bool) -> None:
    with servers(1) as (node,):
        settings = [MANUAL, *(seed_flags([node]) if is_own_seed else [f"--cluster.secret={SECRET}"])]
        node.start(*settings)
        assert init(node).returncode == 0
        node.stop()
        node.start(*settings)
        node.wait_ready()
        node.empty()
        node.start(*settings)
        node.wait_unready("martlet cluster init")
        assert node.run("SET", "key", "1").endswith(b"martlet health shows why\r\n")


def test_init_is_refused_while_old_peers_contact_the_node() -> None:
    with servers(2) as (first, second):
        settings = [MANUAL, f"--cluster.secret={SECRET}"]
        # An empty node that waits to join is no obstacle.
        second.start(MANUAL, *seed_flags([first]))
        first.start(*settings)
        assert init(first).returncode == 0
        second.wait_ready()
        first.process.kill()
        first.empty()
        first.start(*settings)
        assert init(first, "--timeout=3").returncode == 69
        first.wait_unready(f"{second.peer} expects it to be a member of existing cluster")
        assert f"add {second.peer} to cluster.seeds" in init(first, "--timeout=0").stderr
        second.process.kill()
        assert "bootstrapped cluster" in init(first).stdout


def test_an_emptied_first_node_needs_init_once_an_old_peer_has_contacted_it() -> None:
    with servers(2) as (first, second):
        first.start(f"--cluster.secret={SECRET}")
        second.start(*seed_flags([first]))
        second.wait_ready()
        first.process.kill()
        first.empty()
        first.start(f"--cluster.secret={SECRET}")
        text = wait_until(lambda: "cluster.seeds" in (text := first.missing() or "") and text, 30, "the node has met its old peer")
        assert f"{second.peer} expects it to be a member of existing cluster" in text
        assert first.run("SET", "key", "1").startswith(b"-LOADING ")
        second.process.kill()
        first.wait_unready("members of an existing cluster have contacted it")
        assert first.run("SET", "key", "1").startswith(b"-LOADING ")
        assert "bootstrapped cluster" in init(first).stdout
