"""deploy/kubernetes and the Helm chart under the real controllers. Most tests play the scheduler and the kubelet."""
import collections
import itertools
import os
import subprocess

import pytest
import yaml

from certificates import Authority
from harness import ROOT, end_process, wait_until
from helm_release import NAME, helm_release
from kubernetes_control_plane import INSTALLATION, control_plane
from mock_kubelet import EARLIER

MANIFESTS = ROOT / "deploy/kubernetes"
CONTROLLER = "system:serviceaccount:kube-system:statefulset-controller"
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
    # The immutable fields, as released.
    labels = {"app.kubernetes.io/name": "martlet"}
    earlier["spec"] |= {
        "podManagementPolicy": "Parallel", "serviceName": "martlet", "selector": {"matchLabels": labels},
        "volumeClaimTemplates": [{"metadata": {"name": "data", "labels": labels},
                                  "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}}]}
    earlier["spec"]["updateStrategy"] = {"type": "RollingUpdate"}
    pods = Pods(api)
    api.kubectl("apply", "-n", pods.namespace, "-f", "-", text=yaml.safe_dump(earlier))
    pods.come_up().report(0, ready=False)
    pods.settle()
    api.kubectl("apply", "-n", pods.namespace, "-k", MANIFESTS)
    pods.assert_waits()
    pods.report(0, ready=True)
    tag = yaml.safe_load((MANIFESTS / "kustomization.yaml").read_text())["images"][0]["newTag"]
    pods.finish(2, 1, 0, image=f"martlet:{tag}")


@pytest.mark.parametrize(("zones", "expected"), [("ab", [1, 1]), ("aaaaaabc", [1, 1, 1])], ids=["two-workers", "uneven-zones"])
def test_the_scheduler_spreads_pods_over_workers_and_zones(api, zones, expected):
    pods = Pods(api)
    pool = {"pool": pods.namespace}
    hosts = {f"{pods.namespace}-{number}": zone for number, zone in enumerate([*zones, "control"])}
    for name, zone in hosts.items():
        api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": pool | {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
            "status": {"capacity": {"pods": "10"}}})
        # This also removes a new node's not-ready taint.
        taints = [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}] if zone == "control" else []
        api.call("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": taints}})
    template = manifest()["spec"]["template"]
    spec = template["spec"] | {"schedulerName": "real", "nodeSelector": pool, "containers": [{"name": "martlet", "image": "martlet"}]}
    for ordinal in range(3):
        api.call("POST", f"{pods.core}/pods", {"metadata": template["metadata"] | {"name": f"martlet-{ordinal}"}, "spec": spec})

    def is_decided(pod):
        return "nodeName" in pod["spec"] or any(condition.get("reason") == "Unschedulable" for condition in pod["status"].get("conditions", []))

    with api.scheduler("real"):
        wait_until(lambda: all(map(is_decided, pods.all().values())), 30, "all pods are scheduled or refused")
    placed = [hosts[pod["spec"]["nodeName"]] for pod in pods.all().values() if "nodeName" in pod["spec"]]
    assert sorted(collections.Counter(placed).values()) == expected


class TestChart:
    """The life of one release, with real nodes. Each test continues from the one before."""

    BASE = {"settings": {"cluster": {"shards": 1, "balance": False, "leave-delay": "0ms"}, "raft": {"heartbeat": "100ms"}}}
    OPTIONS = BASE | {
        "tls": {"enabled": True, "existingSecret": "tls", "authClients": True},
        "sentinel": {"enabled": True, "masterName": "shop", "auth": True, "replicaReads": True},
        "backup": {"enabled": True, "existingClaim": "backups", "keep": 2},
        "acl": {"existingSecret": "users"}, "service": {"type": "NodePort"},
        "parameters": {"timeout": 300, "latency-tracking": False, "latency-tracking-info-percentiles": "50 90"},
        "proxy": {"enabled": True}, "networkPolicy": {"enabled": True}, "zones": {"enabled": True}, "separateHosts": True}
    TLS = "--tls --cacert /run/secrets/tls/ca.crt --cert /run/secrets/tls/tls.crt --key /run/secrets/tls/tls.key"

    @pytest.fixture(scope="class")
    def release(self, api):
        with helm_release(api, "store") as release:
            yield release

    @staticmethod
    def shell(release, script, expected):
        """Retries on the first node, because leaders may be changing."""
        outputs = []

        def succeeds():
            outputs.append(release.kubelet.execute(f"{NAME}-0", "sh", "-c", f"export REDISCLI_AUTH=$(cat /run/secrets/martlet/password); {script}").stdout)
            return expected in outputs[-1]

        wait_until(succeeds, 30, lambda: f"{script}: {outputs[-1]}")

    def test_one_install_gives_a_working_cluster(self, release):
        release.apply(self.BASE)
        done = release.kubelet.run_to_completion(release.bootstrap_pod())
        assert done.returncode == 0, done.stdout
        release.wait_rolled_out()
        self.shell(release, "redis-cli set greeting hello", "OK")
        self.shell(release, "martlet backup --out - >/dev/null", "the backup is complete")
        assert len(set(release.kubelet.secret(NAME).values())) == 4

    def test_another_attempt_changes_nothing(self, release):
        pod = release.bootstrap_pod()
        pod["metadata"]["uid"] = "another"
        done = release.kubelet.run_to_completion(pod)
        assert (done.returncode, done.stdout) == (0, "The cluster exists: nothing was changed.\n")
        # A kubelet's cache may not have the record yet.
        prepare = pod["spec"]["initContainers"][0]
        prepare["env"] = [variable for variable in prepare["env"] if variable["name"] != "RECORDED"]
        done = release.kubelet.run_to_completion(pod)
        assert done.returncode and "immutable" in done.stdout

    def test_a_misspelled_spread_prefix_causes_a_warning(self, release):
        self.shell(release, "martlet spread --add greting --password-file /run/secrets/martlet/password", "warning: no key of database 0 begins with")
        self.shell(release, "martlet spread --remove greting", "spread prefixes: (none)")

    def test_only_an_outdated_policy_is_replaced(self, release):
        base = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic"

        def policies():
            return {(kind, found["metadata"]["name"]): (found["metadata"]["uid"], found["spec"])
                    for kind in ("ies", "ybindings") for found in release.api.call("GET", base + kind)["items"]}

        def change(name, version):
            release.api.call("PATCH", f"{base}ies/{name}", {
                "metadata": {"annotations": {"app.kubernetes.io/version": version}}, "spec": {"validations": [{"expression": "true"}]}})

        original = policies()
        change("martlet-rollout-budget", None)
        change("martlet-rollout-count", "999.0.0")
        before = policies()
        release.apply(self.BASE)
        assert [key for key, found in policies().items() if found != before[key]] == [("ies", "martlet-rollout-budget")]
        change("martlet-rollout-count", "0.1.0")
        release.apply(self.BASE)
        assert all(spec == original[key][1] for key, (_, spec) in policies().items())

    def test_it_scales_up_and_after_a_removal_down(self, release):
        release.apply(self.BASE | {"replicas": 4})
        assert not release.jobs()
        release.wait_rolled_out()
        release.apply(self.BASE, refusal=f"martlet cluster remove {NAME}-3")
        release.wait(lambda: len(release.kubelet.running()) == 3 or release.kubelet.execute(
            f"{NAME}-0", "martlet", "cluster", "remove", f"{NAME}-3").returncode == 0, "the node is removed")
        release.wait(lambda: len(release.kubelet.running()) == 3, "the node exits")
        release.kubelet.sync()
        release.apply(self.BASE)
        release.wait_rolled_out()

    def test_an_upgrade_enables_the_options_and_keeps_data_and_secrets(self, release):
        authority = Authority(release.path / "authority")
        certificate, key = authority.issue("nodes", names=f"DNS:*.{NAME}.store.svc,DNS:{NAME}-client.store.svc")
        release.api.call("POST", f"{release.core}/secrets", {"metadata": {"name": "tls"}, "stringData": {
            "tls.crt": certificate.read_text(), "tls.key": key.read_text(), "ca.crt": authority.file.read_text()}})
        release.api.call("POST", f"{release.core}/secrets", {"metadata": {"name": "users"}, "stringData": {
            "users.acl": "user reader on >pass ~greet* +get\n"}})
        secrets = release.kubelet.secret(NAME)
        release.apply(self.OPTIONS)
        release.wait_rolled_out()
        assert release.kubelet.secret(NAME) == secrets
        self.shell(release, f"redis-cli {self.TLS} -p 6380 get greeting", "hello")
        self.shell(release, f"redis-cli {self.TLS} --user reader --pass pass get greeting", "hello")
        for name, value in ("timeout", "300"), ("latency-tracking", "no"), ("latency-tracking-info-percentiles", "50 90"):
            self.shell(release, f"redis-cli {self.TLS} config get {name}", f"{name}\n{value}\n")
        self.shell(release, "redis-cli --tls --insecure -e ping || echo refused", "refused")
        query = f"redis-cli {self.TLS} -p 26379 sentinel get-master-addr-by-name shop"
        self.shell(release, query, "NOAUTH")
        self.shell(release, f"REDISCLI_AUTH={secrets['sentinel-password']} {query}", f".{NAME}.store.svc\n6379")

    def test_the_sidecar_serves_an_application(self, release):
        patch = yaml.safe_load(release.api.call("GET", f"{release.core}/configmaps/{NAME}-proxy")["data"]["patch"])["spec"]["template"]["spec"]
        application = {"name": "worker", "image": "worker", "securityContext": patch["initContainers"][0]["securityContext"]}
        pod = release.api.call("POST", f"{release.core}/pods?dryRun=All&fieldValidation=Strict", {
            "metadata": {"name": "worker"}, "spec": patch | {"containers": [application]}})
        sidecar = release.kubelet.container(pod, pod["spec"]["initContainers"][0])
        process = subprocess.Popen(sidecar.entry + sidecar.command)
        try:
            password = release.kubelet.secret(NAME)["password"]
            wait_until(lambda: "hello" in sidecar.run("redis-cli", "-a", password, "get", "greeting").stdout, 30, "the proxy answers")
        finally:
            end_process(process)

    def test_only_a_verified_backup_prunes(self, release, monkeypatch):
        volume = release.kubelet.claim("backups")
        earlier = [f"store_{NAME}_200{year}0101T000000Z.backup" for year in range(3)]
        unrelated = {"notes", f"other_{NAME}_20000101T000000Z.backup", f"{earlier[0]}.saved", f"store_{NAME}_99990101T000000Z.backup"}
        for name in [*earlier, *unrelated]:
            (volume / name).touch()
        pod = release.backup_pod()
        corrupting = release.path / "corrupting"
        corrupting.write_text('#!/bin/sh\n[ "$1" = backup ] || truncate -s -1 "$3"\nexec real "$@"\n')
        corrupting.chmod(0o755)
        with monkeypatch.context() as patch:
            patch.setattr(release.kubelet, "programs", {"real": release.kubelet.programs["martlet"], "martlet": corrupting})
            wait_until(lambda: release.kubelet.run_to_completion(pod).returncode == 65, 30, "verification fails")
        assert {name for name in os.listdir(volume) if not name.endswith(".unverified")} == {*earlier, *unrelated}
        wait_until(lambda: release.kubelet.run_to_completion(pod).returncode == 0, 30, "a backup succeeds")
        [new] = set(os.listdir(volume)) ^ {earlier[-1], *unrelated}
        assert new.endswith(".backup") and b"greeting" in (volume / new).read_bytes()

    def test_a_rollback_keeps_a_rotated_secret_and_never_bootstraps_lost_volumes(self, release):
        release.api.call("PATCH", f"{release.core}/secrets/{NAME}", {"stringData": {"password": "rotated"}})
        release.helm("rollback", "1")
        assert release.kubelet.secret(NAME)["password"] == "rotated"
        wait_until(lambda: (found := release.api.call("GET", release.statefulset))["status"]["observedGeneration"] == found["metadata"]["generation"],
                   30, "the controller has seen the rollback")
        with release.empty_volumes():
            done = release.kubelet.run_to_completion(release.bootstrap_pod())
            assert done.returncode and "never repeated" in done.stdout
            self.shell(release, "martlet health", "no cluster yet")

    def test_a_reinstallation_finds_its_data_and_secrets(self, release):
        release.uninstall()
        release.apply(self.BASE)
        assert not release.jobs()
        release.wait_rolled_out()
        self.shell(release, "redis-cli -a rotated get greeting", "hello")

    def test_a_new_name_a_lost_secret_and_lost_volumes_are_refused(self, release):
        release.apply({"fullnameOverride": "other"}, refusal="would replace the cluster with an empty one")
        release.api.call("DELETE", f"{release.core}/secrets/{NAME}")
        release.apply(self.BASE, refusal=f"its Secret {NAME} is missing")
        release.uninstall()
        release.delete_claims()
        release.apply(self.BASE, refusal="its volumes are gone")
