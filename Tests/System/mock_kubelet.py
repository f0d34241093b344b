"""Runs a namespace's pods as local processes, in place of the scheduler, the kubelet and DNS.

A container gets its real command, variables, volumes and user, and a read-only root with this machine's programs.
A StatefulSet's pod has a network namespace of its own. Use this only within `private_network`.
"""
import base64
import dataclasses
import itertools
import re
import shlex
import shutil
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

from harness import MARTLET, ROOT, end_process
from kubernetes_control_plane import HOST, PORT, PROGRAMS, Api

Object = dict[str, Any]
SUBNET = "10.89.78"
IMAGE_VARIABLES = dict(re.findall(r"\b(MARTLET_\w+)=(\S+)", (ROOT / "deploy/Containerfile").read_text()))
# Long ago, so that no test waits for minReadySeconds.
EARLIER = "2020-01-01T00:00:00Z"


def expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


def address(ordinal: int) -> str:
    return f"{SUBNET}.{10 + ordinal}"


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


@dataclasses.dataclass
class Container:
    """`entry` followed by a command runs that command in the container."""
    entry: list[str]
    command: list[str]

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.entry, *(command or self.command)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=600)


class Kubelet:
    def __init__(self, api: Api, namespace: str, name: str, path: Path, host_count: int = 4) -> None:
        self.programs = {"martlet": MARTLET, "kubectl": PROGRAMS / "kubectl"}
        self._api, self._namespace, self._path = api, namespace, path
        self._core = f"/api/v1/namespaces/{namespace}"
        self._numbers = itertools.count()
        self._nodes: dict[str, tuple[Container, subprocess.Popen[bytes]]] = {}
        linked = subprocess.run(["ldd", MARTLET], capture_output=True, text=True).stdout
        self._libraries = sorted(set(re.findall(r"=> (/(?!usr/|lib/)\S+)/", linked)))
        (path / "hosts").write_text(f"{address(0)} {name}-client.{namespace}.svc\n" + "".join(
            f"{address(ordinal)} {name}-{ordinal}.{name}.{namespace}.svc\n" for ordinal in range(host_count)))
        shell(f"ip link add pods type bridge; ip address add {SUBNET}.1/24 dev pods; ip link set pods up")
        self._networks = [self._create_network(ordinal) for ordinal in range(host_count)]

    def close(self) -> None:
        self.crash()
        for holder in self._networks:
            holder.communicate()
        shell("ip link delete pods")

    def pods(self, owner: str) -> list[Object]:
        return [pod for pod in self._api.call("GET", f"{self._core}/pods")["items"] if pod["metadata"]["ownerReferences"][0]["kind"] == owner]

    def claim(self, name: str) -> Path:
        return self._directory(name)

    def sync(self) -> None:
        """Starts, probes and stops the StatefulSet's pods."""
        for pod in self.pods("StatefulSet"):
            name, ordinal = pod["metadata"]["name"], int(pod["metadata"]["labels"]["apps.kubernetes.io/pod-index"])
            if "deletionTimestamp" in pod["metadata"]:
                if name in self._nodes:
                    end_process(self._nodes.pop(name)[1])
                self._api.send("DELETE", f"{self._core}/pods/{name}?gracePeriodSeconds=0")
            elif name in self._nodes:
                self._probe(pod, ordinal)
            elif self._api.send("POST", f"{self._core}/pods/{name}/binding", {
                    "metadata": {"name": name, "uid": pod["metadata"]["uid"]}, "target": {"name": f"host-{ordinal}"}})[0] == 201:
                container = self.container(pod, pod["spec"]["containers"][0])
                container.entry[:0] = ["nsenter", "--net", f"--target={self._networks[ordinal].pid}"]
                with open(self._path / f"{name}.log", "ab") as log:
                    self._nodes[name] = container, subprocess.Popen(container.entry + container.command, stdout=log, stderr=log)

    def crash(self) -> None:
        """Kills all nodes and deletes their pods."""
        while self._nodes:
            name, (_, process) = self._nodes.popitem()
            process.kill()
            process.wait()
            self._api.send("DELETE", f"{self._core}/pods/{name}?gracePeriodSeconds=0")

    def running(self) -> list[str]:
        return sorted(name for name, (_, process) in self._nodes.items() if process.poll() is None)

    def execute(self, name: str, *command: str) -> subprocess.CompletedProcess[str]:
        return self._nodes[name][0].run(*command)

    def run_to_completion(self, pod: Object) -> subprocess.CompletedProcess[str]:
        """Runs the containers of a Job's pod in order, and returns the result of the last one that ran."""
        for specification in pod["spec"].get("initContainers", []) + pod["spec"]["containers"]:
            container = self.container(pod, specification)
            done = container.run()
            # The API server has authorized the request, and found no kubelet to forward it to.
            if container.command[:2] == ["kubectl", "exec"] and re.search(r'"host-\d+" not found', done.stdout):
                done = self.execute(container.command[2], *container.command[container.command.index("--") + 1:])
            if done.returncode:
                break
        return done

    def container(self, pod: Object, specification: Object) -> Container:
        program = "kubectl" if "kubectl" in specification["image"] else "martlet"
        variables = self._variables(pod, specification)
        words = specification.get("command", [program]) + specification.get("args", ["serve"])
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        mounts = {name: Path(name) for name in ["/usr", "/proc", "/sys", "/dev", *self._libraries]} | {"/etc/hosts": self._path / "hosts"}
        mounts |= {f"/programs/{name}": path for name, path in self.programs.items()}
        mounts |= {mount["mountPath"]: self._volume(pod, volumes[mount["name"]]) for mount in specification["volumeMounts"]}
        # The root belongs to root, so the container's user can't write to it.
        root = self._path / f"root-{next(self._numbers)}"
        script = ""
        for target, source in mounts.items():
            point = root / target.lstrip("/")
            (point if source.is_dir() else point.parent).mkdir(parents=True, exist_ok=True)
            point.touch()
            script += shlex.join(["mount", "--rbind", str(source), str(point)]) + "\n"
        for name in ("bin", "lib", "lib64"):
            (root / name).symlink_to(f"usr/{name}")
        environment = IMAGE_VARIABLES | {"PATH": "/programs:/usr/bin", "KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": PORT} | variables
        entry = ["unshare", "--mount", "--propagation=private", "sh", "-ec", script + 'exec "$@"', "-", "chroot", "--userspec=999:999", str(root),
                 "env", "-i", *(f"{name}={value}" for name, value in environment.items())]
        return Container(entry, [expand(word, variables) for word in words])

    def _create_network(self, ordinal: int) -> subprocess.Popen[bytes]:
        holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert holder.stdout and holder.stdout.readline()
        shell(f"ip link add pod{holder.pid} up master pods type veth peer name eth0 netns {holder.pid}; nsenter --net --target={holder.pid} "
              f"sh -ec 'ip link set lo up; ip address add {address(ordinal)}/24 dev eth0; ip link set eth0 up'")
        return holder

    def _probe(self, pod: Object, ordinal: int) -> None:
        container = pod["spec"]["containers"][0]
        probe = container["readinessProbe"]["httpGet"]
        port = next(port["containerPort"] for port in container["ports"] if port["name"] == probe["port"])
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address(ordinal)}:{port}{probe['path']}", timeout=30).close()
            is_ready = True
        except OSError:
            is_ready = False
        if [status["ready"] for status in pod["status"].get("containerStatuses", [])] != [is_ready]:
            self._api.call("PATCH", f"{self._core}/pods/{pod['metadata']['name']}/status", {"status": {
                "phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": EARLIER}],
                "containerStatuses": [{"name": container["name"], "ready": is_ready, "state": {"running": {}}}]}})

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self._api.call("GET", f"{self._core}/secrets/{name}")["data"].items()}

    def _variables(self, pod: Object, container: Object) -> dict[str, str]:
        variables: dict[str, str] = {}
        for variable in container["env"]:
            match variable.get("valueFrom"):
                case {"fieldRef": {"fieldPath": field}}:
                    value = pod["metadata"][field.removeprefix("metadata.")]
                case {"secretKeyRef": {"name": name, "key": key}}:
                    value = self.secret(name)[key]
                case {"configMapKeyRef": {"name": name, "key": key, "optional": is_optional}}:
                    if is_optional and self._api.send("GET", f"{self._core}/configmaps/{name}")[0] == 404:
                        continue
                    value = self._api.call("GET", f"{self._core}/configmaps/{name}")["data"][key]
                case other:
                    assert other is None, other
                    value = expand(variable.get("value", ""), variables)
            variables[variable["name"]] = value
        return variables

    def _volume(self, pod: Object, volume: Object) -> Path:
        if "persistentVolumeClaim" in volume:
            return self.claim(volume["persistentVolumeClaim"]["claimName"])
        files = {}
        if "secret" in volume:
            files = self.secret(volume["secret"]["secretName"])
            files = {item["path"]: files[item["key"]] for item in volume["secret"].get("items", [])} or files
        elif "projected" in volume:
            token = self._api.call("POST", f"{self._core}/serviceaccounts/{pod['spec']['serviceAccountName']}/token", {})["status"]["token"]
            files = {"token": token, "namespace": self._namespace, "ca.crt": (self._api.path / "server.crt").read_text()}
        directory = self._directory(f"{pod['metadata']['uid']}-{volume['name']}")
        for name, text in files.items():
            (directory / name).write_text(text)
        return directory

    def _directory(self, name: str) -> Path:
        directory = self._path / name
        directory.mkdir(exist_ok=True)
        shutil.chown(directory, 999, 999)
        return directory
