"""Runs `martlet proxy` beside a local cluster."""
import contextlib
import re
import subprocess

import harness

SECRET = "proxy.secret=the-secret-of-the-test-proxies"


def metric(server, name):
    """The value of a sample, such as `martlet_proxies{state="connected"}`, of a node or of `Proxy.admin`."""
    page = re.sub(r'instance="[^"]*",?', "", harness.admin(server, "/metrics")[1].decode()).replace("{}", "")
    found = re.search(rf"^{re.escape(name)} (\S+)$", page, re.MULTILINE)
    return found and float(found[1])


class Proxy:
    def __init__(self, nodes, path, settings):
        self.path, self.port = path, harness.free_base_port()
        self.admin = {"admin_port": self.port + 80}
        seeds = ",".join(f"127.0.0.1:{node['peer_port']}" for node in nodes.nodes)
        flags = [SECRET, f"cluster.seeds={seeds}", f"listen.plain=127.0.0.1:{self.port}",
                 f"listen.metrics=127.0.0.1:{self.port + 80}", *settings]
        with open(path / "log", "wb") as log:
            self.process = subprocess.Popen([harness.MARTLET.absolute(), "proxy", *(f"--{flag}" for flag in flags)],
                                            cwd=path, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log(self):
        return (self.path / "log").read_text()

    def status(self, path="/readyz"):
        assert self.process.poll() is None, self.log()
        return harness.admin(self.admin, path)[0]

    def readiness(self):
        return harness.admin(self.admin, "/readyz")[1].decode()

    def wait_for(self, path="/readyz", status=200):
        harness.wait_until(lambda: self.status(path) == status, 20, lambda: f"{path} is {status}\n{self.log()}")

    def connect(self):
        return harness.RawClient("127.0.0.1", self.port, 60)


@contextlib.contextmanager
def running(nodes, *settings, until="/readyz"):
    with harness.folder() as path:
        proxy = Proxy(nodes, path, settings)
        try:
            proxy.wait_for(until)
            yield proxy
        finally:
            harness.end_process(proxy.process)
