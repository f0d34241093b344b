"""A real etcd, API server and controller manager on loopback, in a network namespace of their own."""
import contextlib
import ctypes
import http.client
import json
import os
import secrets
import signal
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness import ROOT, end_process, folder, wait_until

INSTALLATION = ROOT / ".build-kubernetes"
PROGRAMS = INSTALLATION / "bin"
HOST, PORT = "127.0.0.1", 6443
CLONE_NEWNET = 0x40000000
# Less garbage collection, for less CPU time.
GO_TUNING = {"GOGC": "400"}


class Api:
    """A client with an administrator's rights."""

    def __init__(self, path: Path, token: str) -> None:
        self.path = path
        self.kubeconfig = path / "kubeconfig"
        self.controllers: subprocess.Popen[bytes] | None = None
        self._token = token
        certificate = path / "server.crt"
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{HOST}:{PORT}", "certificate-authority": str(certificate)}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        self._connection = http.client.HTTPSConnection(HOST, PORT, timeout=120, context=ssl.create_default_context(cafile=certificate))

    def send(self, method: str, path: str, body: object = None, user: str | None = None) -> tuple[int, str]:
        """The status and the body of the response; status 0 if there is none. `user` is impersonated."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind} | ({"Impersonate-User": user} if user else {})
        try:
            self._connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            response = self._connection.getresponse()
            return response.status, response.read().decode()
        except OSError as error:
            self._connection.close()
            return 0, str(error)

    def call(self, method: str, path: str, body: object = None) -> dict[str, Any]:
        status, text = self.send(method, path, body)
        assert 200 <= status < 300, f"{method} {path}: {status} {text}"
        return json.loads(text)

    @contextlib.contextmanager
    def lagging_controllers(self) -> Iterator[None]:
        """Keeps every status as it is."""
        assert self.controllers
        self.controllers.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.controllers.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def scheduler(self, name: str) -> Iterator[None]:
        """Runs the real scheduler, only for pods with this `schedulerName`."""
        configuration = self.path / "scheduler.json"
        configuration.write_text(json.dumps({
            "apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration", "profiles": [{"schedulerName": name}],
            "clientConnection": {"kubeconfig": str(self.kubeconfig)}, "leaderElection": {"leaderElect": False}}))
        process = subprocess.Popen([PROGRAMS / "kube-scheduler", f"--config={configuration}", "--secure-port=0"], env=os.environ | GO_TUNING)
        try:
            yield
        finally:
            end_process(process)

    def close(self) -> None:
        self._connection.close()

    def kubectl(self, *words: str | Path, text: str | None = None) -> str:
        command = [PROGRAMS / "kubectl", "--kubeconfig", self.kubeconfig, "--cache-dir", self.path / "cache", *words]
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=600)
        assert done.returncode == 0, f"kubectl {words}: {done.stderr}"
        return done.stdout


@contextlib.contextmanager
def private_network() -> Iterator[None]:
    """Moves this thread, and the processes that it starts, to a network that has only loopback."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net") as original:
        assert libc.unshare(CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            yield
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())


@contextlib.contextmanager
def control_plane() -> Iterator[Api]:
    with private_network(), folder() as path, contextlib.ExitStack() as stack:
        def start(program: str, *options: str) -> subprocess.Popen[bytes]:
            with open(path / f"{program}.log", "wb") as log:
                process = subprocess.Popen([PROGRAMS / program, *options], cwd=path, env=os.environ | GO_TUNING,
                                           stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            stack.callback(end_process, process)
            return process

        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
             "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "server.key", "-out", "server.crt"],
            cwd=path, check=True, capture_output=True)
        token = secrets.token_hex(16)
        (path / "tokens").write_text(f"{token},admin,admin,system:masters\n")
        api = Api(path, token)
        start("etcd", "--data-dir=etcd", "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
        server = start(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24", "--tls-cert-file=server.crt",
            "--tls-private-key-file=server.key", "--token-auth-file=tokens", "--authorization-mode=RBAC",
            "--service-account-issuer=test", "--service-account-key-file=server.crt", "--service-account-signing-key-file=server.key")
        wait_until(lambda: server.poll() is not None or api.send("GET", "/readyz")[0] == 200, 60, "the API server is ready")
        assert server.poll() is None, (path / "kube-apiserver.log").read_text()
        # As in production, the controller acts under its own service account.
        api.controllers = start(
            "kube-controller-manager", f"--kubeconfig={api.kubeconfig}",
            "--controllers=statefulset-controller,disruption-controller,job-controller,garbage-collector-controller",
            "--use-service-account-credentials", "--leader-elect=false", "--secure-port=0", "--kube-api-qps=200")
        stack.callback(api.close)
        yield api
