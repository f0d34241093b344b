"""deploy/kubernetes under the real StatefulSet controller. The tests play the scheduler and the kubelet."""
import itertools
import os

import pytest
import yaml

from harness import ROOT, wait_until
from kubernetes_control_plane import INSTALLATION, control_plane

MANIFESTS = ROOT / "deploy/kubernetes"
CONTROLLER = "system:serviceaccount:kube-system:statefulset-controller"
# Long ago, so that no test waits for minReadySeconds.
EARLIER = "2020-01-01T00:00:00Z"
NUMBERS = itertools.count()

pytestmark = [
    pytest.mark.skipif(not (INSTALLATION / ".installed").exists(), reason="needs Kubernetes; run tools/setup --extended with micromamba"),
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root for a network namespace")]


def manifest():
    statefulset = yaml.safe_load((MANIFESTS / "statefulset.yaml").read_text())
    # A refused deletion is retried this long after a pod has become ready.
    assert statefulset["spec"]["minReadySeconds"] > 0
    statefulset["spec"]["minReadySeconds"] = 3
    return statefulset


class Pods:
    """A StatefulSet in a namespace of its own. Pods are named by their ordinals."""

    def __init__(self, api):
        self.api = api
        self.namespace = f"test-{next(NUMBERS)}"
        self.core = f"/api/v1/namespaces/{self.namespace}"
        self.sets = f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets"
        self.budgets = f"/apis/policy/v1/namespaces/{self.namespace}/poddisruptionbudgets"
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        api.call("POST", f"{self.core}/serviceaccounts", {"metadata": {"name": "default"}})

    def create(self, statefulset):
        budget = yaml.safe_load((MANIFESTS / "disruption.yaml").read_text())
        budget["spec"]["selector"] = statefulset["spec"]["selector"]
        self.api.call("POST", self.budgets, budget)
        self.api.call("POST", self.sets, statefulset)
        return self.come_up()

    def come_up(self):
        """Like Martlet's, these pods become ready only once the others exist."""
        wait_until(lambda: len(self.all()) == 3, 30, "all pods are created")
        for ordinal in range(3):
            self.start(ordinal)
        self.settle()
        return self

    def all(self):
        return {int(pod["metadata"]["name"].split("-")[1]): pod for pod in self.api.call("GET", f"{self.core}/pods")["items"]}

    def stopping(self):
        return sorted(ordinal for ordinal, pod in self.all().items() if "deletionTimestamp" in pod["metadata"])

    def images(self):
        return [pod["spec"]["containers"][0]["image"] for _, pod in sorted(self.all().items())]

    def start(self, ordinal, ready=True):
        wait_until(lambda: ordinal in self.all(), 30, f"pod {ordinal} is created")
        name = f"martlet-{ordinal}"
        self.api.call("POST", f"{self.core}/pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": f"host-{ordinal}"}})
        self.report(ordinal, ready)

    def report(self, ordinal, ready, state="running", phase="Running"):
        self.api.call("PATCH", f"{self.core}/pods/martlet-{ordinal}/status", {"status": {
            "phase": phase, "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": EARLIER}],
            "containerStatuses": [{"name": "martlet", "ready": ready, "state": {"running": None, "waiting": None} | {state: {}}}]}})

    def delete(self, ordinal, seconds=0):
        self.api.call("DELETE", f"{self.core}/pods/martlet-{ordinal}?gracePeriodSeconds={seconds}")

    def patch(self, spec):
        return self.api.call("PATCH", f"{self.sets}/martlet", {"spec": spec})

    def set_image(self, image):
        template = self.api.call("GET", f"{self.sets}/martlet")["spec"]["template"]
        template["spec"]["containers"][0]["image"] = image
        self.patch({"template": template})

    def status(self):
        return self.api.call("GET", f"{self.sets}/martlet")["status"]

    def settle(self):
        """Returns when the controller has seen the pods as they are, and has acted on that.

        It writes the status at the end of a pass. A change of an irrelevant field forces one more pass, with that status."""
        def is_current():
            pods, status = self.all().values(), self.status()
            ready = [pod for pod in pods for condition in pod["status"].get("conditions", [])
                     if (condition["type"], condition["status"]) == ("Ready", "True")]
            healthy = sum("deletionTimestamp" not in pod["metadata"] for pod in ready)
            return (status["replicas"], status.get("readyReplicas", 0)) == (len(pods), len(ready)) and all(
                budget["status"]["currentHealthy"] == healthy for budget in self.api.call("GET", self.budgets)["items"])

        wait_until(is_current, 30, self.status)
        generation = self.patch({"revisionHistoryLimit": 10 + next(NUMBERS)})["metadata"]["generation"]
        wait_until(lambda: self.status()["observedGeneration"] == generation, 30, self.status)

    def assert_waits(self, stopping=()):
        self.settle()
        assert self.stopping() == list(stopping)

    def replace(self, ordinal, ready=True):
        """Expects the controller to stop this pod and no other, and starts its successor."""
        wait_until(self.stopping, 30, f"pod {ordinal} is stopped")
        self.assert_waits([ordinal])
        self.delete(ordinal)
        self.start(ordinal, ready)

    def finish(self, *ordinals, image="new"):
        for ordinal in ordinals:
            self.replace(ordinal)
        self.assert_waits()
        assert self.images() == [image] * 3

    def refusal(self, ordinal):
        """Why the controller could not delete the pod now; empty if it could."""
        status, text = self.api.send("DELETE", f"{self.core}/pods/martlet-{ordinal}?dryRun=All", user=CONTROLLER)
        return "" if status == 200 else text


@pytest.fixture(scope="module")
def api():
    with control_plane() as api:
        pods = Pods(api)
        api.kubectl("apply", "-n", pods.namespace, "-k", MANIFESTS)
        pods.come_up()
        # The API server loads policies about a second after their creation, and reports only one refusal.
        api.call("DELETE", f"{pods.budgets}/martlet")
        pods.delete(1, seconds=45)
        wait_until(lambda: "waiting for martlet-1" in pods.refusal(2), 10, "the policy on pods is in force")
        pods.report(0, ready=False)
        wait_until(lambda: "waiting until all pods are ready" in pods.refusal(0), 10, "the last policy is in force")
        yield api


@pytest.fixture
def pods(api):
    return Pods(api).create(manifest())


def test_without_the_policies_a_rollout_stops_a_second_pod(api):
    unmatched = yaml.safe_load(yaml.safe_dump(manifest()).replace("app.kubernetes.io/name: martlet", "app.kubernetes.io/name: other"))
    pods = Pods(api).create(unmatched)
    pods.report(0, ready=False)
    pods.settle()
    pods.set_image("new")
    pods.settle()
    assert pods.stopping() == [2]


def test_a_healthy_rollout_replaces_one_pod_at_a_time(pods):
    pods.set_image("new")
    pods.finish(2, 1, 0)


@pytest.mark.parametrize("unready", range(3))
def test_a_rollout_waits_for_an_unready_pod(pods, unready):
    pods.report(unready, ready=False)
    pods.settle()
    pods.set_image("new")
    pods.assert_waits()
    pods.report(unready, ready=True)
    pods.finish(2, 1, 0)


@pytest.mark.parametrize("unready", range(2))
def test_a_rollout_pauses_when_a_pod_becomes_unready(pods, unready):
    pods.set_image("new")
    pods.replace(2, ready=False)
    pods.report(unready, ready=False)
    pods.settle()
    pods.report(2, ready=True)
    pods.assert_waits()
    pods.report(unready, ready=True)
    pods.finish(1, 0)


def test_a_waiting_rollout_does_not_stop_a_second_unready_pod(pods):
    pods.report(0, ready=False)
    pods.settle()
    pods.set_image("new")
    pods.settle()
    pods.report(2, ready=False)
    pods.assert_waits()


def test_a_rollout_waits_for_a_drained_pod_until_it_is_back(pods):
    pods.delete(0, seconds=45)
    pods.set_image("new")
    pods.assert_waits([0])
    pods.delete(0)
    pods.start(0, ready=False)
    pods.assert_waits()
    pods.report(0, ready=True)
    pods.finish(2, 1)


def test_a_drained_pod_that_has_just_gone_counts_as_unready(pods):
    """The controller acts on the pod's removal before it writes the status, which still counts the pod as ready."""
    pods.delete(0, seconds=45)
    pods.settle()
    with pods.api.lagging_controllers():
        pods.delete(0)
        assert pods.status()["readyReplicas"] == 3
        wait_until(lambda: "waiting until all pods are ready" in pods.refusal(2), 10, "the deletion is refused")


def test_a_missing_pod_counts_as_unready(pods):
    wait_until(lambda: not pods.refusal(2), 10, "the deletion is allowed")
    # Without its service account, the pod cannot be created again.
    pods.api.call("DELETE", f"{pods.core}/serviceaccounts/default")
    pods.settle()
    pods.delete(0)
    wait_until(lambda: 0 not in pods.all() and "waiting until all pods are ready" in pods.refusal(2), 10, "the deletion is refused")


def test_a_second_change_waits_for_the_pod_that_the_first_is_stopping(pods):
    pods.set_image("first")
    pods.replace(2)
    wait_until(pods.stopping, 30, "pod 1 is stopped")
    pods.set_image("new")
    pods.finish(1, 2, 0)


def test_a_bad_change_can_be_undone(pods):
    pods.set_image("bad")
    pods.replace(2, ready=False)
    pods.assert_waits()
    pods.set_image("martlet")
    pods.finish(2, image="martlet")


def test_a_crashing_pod_is_replaced(pods):
    pods.report(2, ready=False, state="waiting")
    pods.set_image("new")
    pods.finish(2, 1, 0)


def test_a_failed_pod_is_recreated_while_another_is_unready(pods):
    failed = pods.all()[1]["metadata"]["uid"]
    pods.report(0, ready=False)
    pods.settle()
    pods.report(1, ready=False, phase="Failed")
    wait_until(lambda: 1 in (found := pods.all()) and found[1]["metadata"]["uid"] != failed, 30, "pod 1 is recreated")


def test_all_pods_can_restart_at_once(pods):
    for ordinal in range(3):
        pods.delete(ordinal)
    assert pods.come_up().status()["readyReplicas"] == 3


@pytest.mark.parametrize("ready", [True, False])
def test_the_set_scales_to_zero_and_back(pods, ready):
    def is_empty():
        for ordinal in pods.stopping():
            pods.delete(ordinal)
        return not pods.all()

    for ordinal in range(3):
        pods.report(ordinal, ready)
    pods.settle()
    pods.patch({"replicas": 0})
    wait_until(is_empty, 30, "all pods are deleted")
    pods.patch({"replicas": 3})
    assert pods.come_up().status()["readyReplicas"] == 3


def test_the_manifests_apply_over_those_of_earlier_releases(api):
    earlier = manifest()
    earlier["spec"] |= {"podManagementPolicy": "Parallel", "updateStrategy": {"type": "RollingUpdate"}}
    pods = Pods(api)
    api.kubectl("apply", "-n", pods.namespace, "-f", "-", text=yaml.safe_dump(earlier))
    pods.come_up().report(0, ready=False)
    pods.settle()
    api.kubectl("apply", "-n", pods.namespace, "-k", MANIFESTS)
    pods.assert_waits()
    pods.report(0, ready=True)
    tag = yaml.safe_load((MANIFESTS / "kustomization.yaml").read_text())["images"][0]["newTag"]
    pods.finish(2, 1, 0, image=f"martlet:{tag}")
