#!/usr/bin/env python3
"""Three containers of the image of deploy/ under load: one is lost and replaced, and all are upgraded. redis-py, with
its default retries, sees no exception but UNCERTAIN for writes that were under way at the loss.

That holds for clients of the plain listener, which find any of the servers by one name. RedisCluster tries again at once and
without a pause, ten times: that is over before another server leads. So it only takes part in the upgrade.

With --long the image is built from its first stage on.
"""
import base64
import contextlib
import http.client
import itertools
import json
import threading
import time

import redis
import yaml
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import ResponseError

import containers
from harness import LONG, ROOT, Suite, folder, wait_until

NAMES = ["martlet-1", "martlet-2", "martlet-3"]
SUBNET = "10.89.77"
PASSWORD = "a password"
SERVICE = "martlet"
WORKERS = 3
# Docker's and Kubernetes' memory limit, and Debian's slim image without what we add.
IMAGE_MEGABYTES, DEBIAN_MEGABYTES = 150, 75

suite = Suite("containers")


class Worker(threading.Thread):
    """Writes one key after the other, and remembers which writes were confirmed."""

    def __init__(self, name, client, stop):
        super().__init__(daemon=True)
        self.name, self.client, self.stop = name, client, stop
        self.confirmed, self.uncertain, self.errors = [], [], []

    def run(self):
        for count in itertools.count():
            if self.stop.is_set():
                return
            key = f"{self.name}:{count}"
            try:
                self.client.set(key, count)
                self.confirmed.append(key)
            except ResponseError as error:
                (self.uncertain if str(error).startswith("UNCERTAIN") else self.errors).append(
                    (time.monotonic(), str(error)))
            except Exception as error:  # any other is what must not be
                self.errors.append((time.monotonic(), f"{type(error).__name__}: {error}"))
                return


class Cluster:
    """Containers as compose.yaml has them. Each gets an address that none had before."""

    def __init__(self, podman, path):
        self.podman = podman
        self.path = path
        self.names = containers.Names(path / "hosts", SERVICE)
        self.hosts = itertools.count(11)
        podman("network", "create", "--internal", "--subnet", f"{SUBNET}.0/24", "martlet")

    def start(self, name):
        host = next(self.hosts)
        address = f"{SUBNET}.{host}"
        self.names.set(name, address)
        settings = {"ADVERTISE_HOST": name, "CLUSTER_SEEDS": ",".join(f"{seed}:17000" for seed in NAMES),
                    "CLUSTER_SECRET": "0123456789abcdef", "SECURITY_PASSWORD": PASSWORD,
                    "CLUSTER_BOOTSTRAP": "manual", "JOURNAL_SEGMENT_SIZE": "1mb"}
        self.podman(
            "run", "--detach", "--name", name, "--network", f"martlet:ip={address},mac=92:00:00:00:00:{host:02x}",
            "--volume", f"{self.names.file}:/etc/hosts:ro", "--volume", f"{name}:/data", "--read-only",
            "--cap-drop", "all", "--memory", "1g",
            *(word for key, value in settings.items() for word in ("--env", f"MARTLET_{key}={value}")), "martlet")

    def status(self, name):
        return json.loads(self.podman("exec", name, "martlet", "cluster", "status", "--json"))


@suite.test
def image(cluster, workers, lost):
    """the image is small, its process isn't root, and its own health check is content"""
    size = {tag: int(cluster.podman("image", "inspect", "--format", "{{.Size}}", tag))
            for tag in ("martlet", "debian:bookworm-slim")}
    added = (size["martlet"] - size["debian:bookworm-slim"]) / 1e6
    assert added < IMAGE_MEGABYTES - DEBIAN_MEGABYTES, f"{added} MB"
    assert cluster.podman("exec", NAMES[0], "id", "-u") == "999"
    cluster.podman("healthcheck", "run", NAMES[0])
    assert "26379/tcp" in cluster.podman("image", "inspect", "--format", "{{.Config.ExposedPorts}}", "martlet")


@suite.test
def proxy_health(cluster, workers, lost):
    """the image's health check passes for a proxy, also while it has no cluster"""
    podman = cluster.podman
    podman("run", "--detach", "--name", "proxy", "--network", "none", "--read-only", "martlet", "proxy", "--cluster.seeds", "127.0.0.1:17000",
           "--proxy.secret", "0123456789abcdef", "--security.password", PASSWORD)
    wait_until(lambda: containers.run("podman", *podman.options, "healthcheck", "run", "proxy", env=podman.environment, check=False).returncode == 0,
               30, "the health check passes")


@suite.test
def console(cluster, workers, lost):
    """with the settings of compose.yaml, the console answers from outside its container, after a login"""
    service = yaml.safe_load((ROOT / "deploy/compose.yaml").read_text())["services"]["martlet-1"]
    assert "127.0.0.1:7080:7080" in service["ports"]
    script = "".join(f'{name}="{value}" ' for name, value in service["environment"].items()) + "exec martlet serve"
    address = f"{SUBNET}.{next(cluster.hosts)}"
    cluster.podman("run", "--detach", "--name", "console", "--network", f"martlet:ip={address}",
                   "--env", f"PASSWORD={PASSWORD}", "--env", "SECRET=another-cluster-secret", "martlet", "sh", "-c", script)

    def status(**headers):
        with contextlib.suppress(ConnectionRefusedError), contextlib.closing(http.client.HTTPConnection(address, 7080, timeout=120)) as browser:
            browser.request("GET", "/", headers={"Host": "localhost:7080", **headers})
            return browser.getresponse().status
    login = "Basic " + base64.b64encode(f"default:{PASSWORD}".encode()).decode()
    wait_until(lambda: status(Authorization=login) == 200, 30, "the console is served")
    assert status() == 401
    assert '"node"' in cluster.podman("exec", "console", "martlet", "cluster", "status", "--json")
    cluster.podman("kill", "console")


@suite.test
def like_redis(cluster, workers, lost):
    """the image runs leading flags, and the shell command and health check of a Redis service"""
    podman = cluster.podman
    assert podman("run", "--rm", "--network", "none", "martlet", "--insecure", "--check") == "the settings are valid"
    podman("run", "--detach", "--name", "redis", "--network", "none", "--read-only", "--env", "REDISCLI_AUTH=secret", "martlet",
           "sh", "-c", 'exec redis-server --requirepass "$REDISCLI_AUTH" --appendonly yes')
    wait_until(lambda: podman("exec", "redis", "redis-cli", "ping", check=False) == "PONG", 30, "redis-cli gets PONG")
    containers.wait_ready(podman, "redis")
    assert podman("exec", "redis", "redis-cli", "set", "key", "value") == "OK"


@suite.test
def bind_mount(cluster, workers, lost):
    """a node takes over a new bind mount that root owns, or says how if it may not"""
    podman, mount = cluster.podman, cluster.path / "mount"
    mount.mkdir(mode=0o755)
    words = ["--network", "none", "--volume", f"{mount}:/data", "martlet", "redis-server", "--insecure"]
    done = containers.run("podman", *podman.options, "run", "--rm", "--cap-drop", "all", *words, env=podman.environment, check=False)
    assert done.returncode == 73 and "chown 999:999" in done.stderr and mount.stat().st_uid == 0, done
    podman("run", "--detach", "--name", "mounted", *words)
    containers.wait_ready(podman, "mounted")
    assert {path.stat().st_uid for path in (mount, mount / "identity")} == {999}
    podman("kill", "mounted")


@suite.test
def testkit(cluster, workers, lost):
    """the image has the simulator"""
    assert "vote-not-persisted" in cluster.podman("exec", NAMES[0], "martlet", "simulate", "--list-bugs")


@suite.test
def notices(cluster, workers, lost):
    """the image carries NOTICE and the licence files"""
    def read(name):
        return cluster.podman("exec", NAMES[0], "cat", f"/usr/share/doc/martlet/{name}")
    assert read("NOTICE") == (ROOT / "NOTICE").read_text().strip()
    assert "The SwiftLog Project" in read("copyright")


@suite.test
def no_exception(cluster, workers, lost):
    """clients saw no exception, but UNCERTAIN when a server was lost"""
    errors = [error for worker in workers for error in worker.errors]
    assert not errors, errors
    uncertain = [error for worker in workers for error in worker.uncertain]
    assert all(lost - 1 < moment < lost + 30 for moment, _ in uncertain), (lost, uncertain)


@suite.test
def nothing_lost(cluster, workers, lost):
    """every confirmed write is there"""
    for worker in workers:
        assert len(worker.confirmed) > 100, f"{len(worker.confirmed)} writes"
        for begin in range(0, len(worker.confirmed), 1000):
            keys = worker.confirmed[begin:begin + 1000]
            found = getattr(worker.client, "mget_nonatomic", worker.client.mget)(keys)
            missing = [key for key, value in zip(keys, found) if value is None]
            assert not missing, missing[:10]


@suite.test
def addresses(cluster, workers, lost):
    """all three are alive at their new addresses, and the lost one has left"""
    nodes = cluster.status(NAMES[1])["nodes"]
    assert sorted((node["cluster"], node["state"]) for node in nodes) == [
        (f"{name}:7000", "alive") for name in NAMES], nodes


def answers(podman, name):
    return podman("exec", name, "martlet", "health", "--live", check=False) == ""


def live(podman, path):
    """What operators do with containers, from the first start to an upgrade."""
    cluster = Cluster(podman, path)
    for name in NAMES:
        cluster.start(name)
    podman("exec", NAMES[0], "martlet", "cluster", "init")
    for name in NAMES:
        containers.wait_ready(podman, name)
    stop = threading.Event()
    workers = [Worker(f"plain {number}", redis.Redis(SERVICE, password=PASSWORD), stop) for number in range(WORKERS)]
    for worker in workers:
        worker.start()
    time.sleep(1)

    # A host is lost with its disk. Its container comes back elsewhere, under the same name.
    name = NAMES[2]
    old = cluster.status(name)["node"]
    lost = time.monotonic()
    podman("kill", "--signal", "KILL", name)
    cluster.names.remove(name)
    podman("rm", name)
    podman("volume", "rm", name)
    time.sleep(1)
    cluster.start(name)
    wait_until(lambda: answers(podman, name), 30, "the new server answers")
    new = cluster.status(name)["node"]
    wait_until(lambda: new in [node["id"] for node in cluster.status(NAMES[0])["nodes"]], 30,
               "the others know the new server")
    podman("exec", NAMES[0], "martlet", "cluster", "replace", old, new)
    containers.wait_ready(podman, name)

    # An upgrade: the container is made again, with the same volume. The address changes once more.
    for number in range(WORKERS):
        client = RedisCluster(startup_nodes=[ClusterNode(name, 7000) for name in NAMES], password=PASSWORD)
        workers.append(Worker(f"cluster {number}", client, stop))
        workers[-1].start()
    for name in NAMES:
        cluster.names.remove(name)
        podman("stop", "--time", "30", name)
        podman("rm", name)
        cluster.start(name)
        containers.wait_ready(podman, name)
    time.sleep(1)
    stop.set()
    for worker in workers:
        worker.join(30)
        assert not worker.is_alive(), f"{worker.name} still waits for a reply"
    return cluster, workers, lost


def main():
    reason = containers.obstacle("podman", "runc", "mmdebstrap", "ip")
    if reason:
        suite.skip_all(reason)
    debian = containers.debian()
    with folder() as kept:
        whole = containers.whole_image(kept) if LONG else None
        with containers.podman() as podman, containers.memory() as path:
            containers.import_debian(podman, debian)
            if whole:
                podman("load", "--quiet", "--input", whole)
            else:
                program = path / "program"
                containers.run(ROOT / "tools/package", "--no-build", "--program", "--out", program)
                containers.build_image(podman, program / "martlet", path)
            suite.check_all(*live(podman, path))
    suite.end()


if __name__ == "__main__":
    main()
