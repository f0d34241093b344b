"""A release of the Helm chart, with real nodes under the real controllers."""
import contextlib
import itertools
import json
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import ROOT, folder, wait_until
from kubernetes_control_plane import GO_TUNING, PROGRAMS, Api
from mock_kubelet import Kubelet, Object

CHART = ROOT / "deploy/helm/martlet"
NAME = "shop-martlet"


class Release:
    def __init__(self, api: Api, namespace: str, path: Path) -> None:
        self.api, self.namespace, self.path = api, namespace, path
        self.core = f"/api/v1/namespaces/{namespace}"
        self.statefulset = f"/apis/apps/v1/namespaces/{namespace}/statefulsets/{NAME}"
        self._batch = f"/apis/batch/v1/namespaces/{namespace}"
        self._numbers = itertools.count()
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        api.call("POST", f"{self.core}/serviceaccounts", {"metadata": {"name": "default"}})
        self.kubelet = Kubelet(api, namespace, NAME, path)

    def helm(self, verb: str, *words: str | Path, values: Object | None = None, refusal: str = "") -> str:
        """Expects success, or else a failure with the text `refusal`."""
        done = subprocess.run(
            [PROGRAMS / "helm", verb, "shop", *words, "--kubeconfig", self.api.kubeconfig, "--namespace", self.namespace],
            input=json.dumps(values), env={"HOME": str(self.path)} | GO_TUNING, capture_output=True, text=True, timeout=600)
        assert bool(done.returncode) == bool(refusal) and refusal in done.stderr, done.stdout + done.stderr
        return done.stdout

    def apply(self, values: Object, refusal: str = "") -> str:
        return self.helm("upgrade", CHART, "--install", "-f", CHART / "values-trial.yaml", "-f", "-", values=values, refusal=refusal)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        def holds() -> object:
            # Each poll costs the API server several requests.
            time.sleep(0.2)
            self.kubelet.sync()
            return condition()

        wait_until(holds, 30, what)

    def wait_rolled_out(self) -> None:
        def is_done() -> bool:
            # The controller retries a refused deletion after minReadySeconds, which the mock kubelet skips, or after any change.
            found = self.api.call("GET", self.statefulset)
            status, count = found["status"], found["spec"]["replicas"]
            if status.get("readyReplicas") == status["replicas"]:
                self.api.call("PATCH", self.statefulset, {"metadata": {"annotations": {"retry": str(next(self._numbers))}}})
            return status.get("observedGeneration") == found["metadata"]["generation"] and len(self.kubelet.running()) == count and all(
                status.get(field) == count for field in ("replicas", "readyReplicas", "updatedReplicas"))

        self.wait(is_done, "all pods are updated and ready")

    def jobs(self) -> list[Object]:
        return [job for job in self.api.call("GET", f"{self._batch}/jobs")["items"] if "-bootstrap-" in job["metadata"]["name"]]

    def bootstrap_pod(self) -> Object:
        self.wait(lambda: len(self.kubelet.running()) >= 3, "the nodes run")
        [job] = self.jobs()
        return self._pod_of(job)

    def backup_pod(self) -> Object:
        template = self.api.call("GET", f"{self._batch}/cronjobs/{NAME}-backup")["spec"]["jobTemplate"]
        return self._pod_of(self.api.call("POST", f"{self._batch}/jobs", template | {"metadata": {"generateName": "backup-"}}))

    @contextlib.contextmanager
    def empty_volumes(self) -> Iterator[None]:
        """Kills the nodes before and after, and then gives them their data back."""
        self.kubelet.crash()
        saved = {volume: volume.rename(volume.with_suffix(".saved")) for volume in list(self.path.glob("data-*"))}
        yield
        self.kubelet.crash()
        for volume, copy in saved.items():
            shutil.rmtree(volume, ignore_errors=True)
            copy.rename(volume)

    def delete_claims(self) -> None:
        for claim in self.api.call("GET", f"{self.core}/persistentvolumeclaims")["items"]:
            self.api.call("PATCH", f"{self.core}/persistentvolumeclaims/{claim['metadata']['name']}", {"metadata": {"finalizers": None}})
        self.api.call("DELETE", f"{self.core}/persistentvolumeclaims")

    def uninstall(self) -> None:
        self.helm("uninstall")
        self.kubelet.crash()
        wait_until(lambda: not self.kubelet.pods("StatefulSet"), 30, "the pods are deleted")

    def _pod_of(self, job: Object) -> Object:
        return wait_until(lambda: [pod for pod in self.kubelet.pods("Job") if pod["metadata"]["ownerReferences"][0]["uid"] == job["metadata"]["uid"]],
                          30, "the Job has a pod")[0]


@contextlib.contextmanager
def helm_release(api: Api, namespace: str) -> Iterator[Release]:
    with folder() as path:
        release = Release(api, namespace, path)
        with contextlib.closing(release.kubelet):
            yield release
