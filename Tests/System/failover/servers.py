"""The two deployments under test. Each has nodes 1 to 3, which can be killed, paused, restarted and resumed."""
import contextlib
import signal
import subprocess

import harness
import proxies
import redis


@contextlib.contextmanager
def martlet(_path):
    """Yields the nodes, and a function from a database to an application's environment."""
    with harness.cluster(3, [proxies.SECRET]) as nodes, proxies.running(nodes) as proxy:
        yield nodes, lambda database: {"FAILOVER_URL": f"redis://127.0.0.1:{proxy.port}/{database}", "FAILOVER_SENTINELS": ""}


@contextlib.contextmanager
def sentinel(path):
    nodes = SentinelCluster(path)
    try:
        for number in nodes.ports:
            nodes.restart(number)
        nodes.wait_ready()
        ports = " ".join(str(port) for _, port in nodes.ports.values())
        yield nodes, lambda _: {"FAILOVER_URL": "", "FAILOVER_SENTINELS": ports}
    finally:
        for number in list(nodes.processes):
            nodes.kill(number)


class SentinelCluster:
    """A node is a redis-server with a Sentinel. Redis fsyncs every write, and fails over after 1 s instead of the default 30."""

    def __init__(self, path):
        base = harness.free_base_port()
        self.path, self.processes = path, {}
        self.ports = {number: (base + number, base + 40 + number) for number in (1, 2, 3)}
        for number, (port, sentinel_port) in self.ports.items():
            directory = path / f"redis-{number}"
            directory.mkdir()
            (directory / "redis.conf").write_text(
                f"bind 127.0.0.1\nport {port}\nappendonly yes\nappendfsync always\nrepl-diskless-sync-delay 0\n"
                + (f"replicaof 127.0.0.1 {base + 1}\n" if number > 1 else ""))
            (directory / "sentinel.conf").write_text(
                f"bind 127.0.0.1\nport {sentinel_port}\nsentinel monitor jobs 127.0.0.1 {base + 1} 2\n"
                "sentinel down-after-milliseconds jobs 1000\nsentinel failover-timeout jobs 5000\n")

    def restart(self, number):
        directory = self.path / f"redis-{number}"
        with open(directory / "log", "ab") as log:
            self.processes[number] = [
                subprocess.Popen(["redis-server", *words], cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
                for words in (["redis.conf"], ["sentinel.conf", "--sentinel"])]

    def kill(self, number):
        for process in self.processes.pop(number):
            process.kill()
            process.wait()

    def pause(self, number):
        # Only the server: a paused Sentinel would stay passive (TILT) for 30 s afterwards.
        self.processes[number][0].send_signal(signal.SIGSTOP)

    def resume(self, number):
        self.processes[number][0].send_signal(signal.SIGCONT)

    def wait_ready(self):
        harness.wait_until(self._is_ready, 30, "all Sentinels agree on a master with two replicas")

    def _is_ready(self):
        try:
            views = [self._info(port, "sentinel")["master0"] for _, port in self.ports.values()]
            masters = {view["address"] for view in views}
            replicas = [self._info(port, "replication") for port, _ in self.ports.values()]
        except redis.RedisError:
            return False
        followed = [f"127.0.0.1:{info['master_port']}" for info in replicas if info.get("master_link_status") == "up"]
        return followed == 2 * list(masters) and all(
            (view["status"], view["slaves"], view["sentinels"]) == ("ok", 2, 3) for view in views)

    @staticmethod
    def _info(port, section):
        with redis.Redis.from_url(f"redis://127.0.0.1:{port}") as client:
            return client.info(section)
