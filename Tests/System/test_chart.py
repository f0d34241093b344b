"""The Helm chart as `helm template` renders it. test_kubernetes.py installs it."""
import json
import re
import subprocess

import pytest
import yaml

from harness import MARTLET, ROOT
from helm_release import CHART
from kubernetes_control_plane import PROGRAMS
from mock_kubelet import expand

pytestmark = pytest.mark.skipif(not (PROGRAMS / "helm").exists(), reason="needs Helm; run tools/setup --extended with micromamba")


def template(*options, values=None):
    return subprocess.run(
        [PROGRAMS / "helm", "template", "martlet", CHART, "--namespace=store", "--kube-version=1.34.0", "--set=auth.existingSecret=mine",
         "--values=-", *options], input=json.dumps(values or {}), capture_output=True, text=True, timeout=600)


def render(*options, **values):
    done = template(*options, values=values)
    assert done.returncode == 0, done.stderr
    return {found["kind"]: found for found in yaml.safe_load_all(done.stdout) if found}


def variables(objects):
    return {variable["name"]: variable.get("value") for variable in objects["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["env"]}


def test_generated_files_are_current():
    subprocess.run([ROOT / "tools/chart", "--check"], check=True)


@pytest.mark.parametrize(("values", "causes"), [
    ("replica=5,tls.enable=true,backup.s3.bucket=x,resources.limit.cpu=1,networkPolicy.clients[0].podSelector.matchLabel.a=b",
     ["'replica'", "'enable'", "'bucket'", "'limit'", "'matchLabel'"]),
    ("settings.journal.retension=1h,settings.log.level=loud,settings.raft.heartbeat=5,settings.cluster.bootstrap=auto",
     ["retension", "log/level", "heartbeat", "bootstrap"]),
    ("backup.keep=0,replicas=null", ["keep", "replicas"]),
    ("replicas=2", ["at least 3"]),
    ("auth.existingSecret=", ["each rendering would generate other secrets"]),
    ("tls.enabled=true", ["tls.existingSecret"]),
    ("backup.enabled=true", ["exactly one of"]),
    ("backup.enabled=true,backup.s3.path=bucket", ["backup.s3.existingSecret"]),
    ("parameters.timeoutt=1,parameters.requirepass=x,service.type=External", ["timeoutt", "requirepass", "service/type"]),
    ("settings.limits.max-memory=8gb", ["8gb", "1Gi"]),
    ("settings.limits.max-memory=1073741824", ["1073741824", "1Gi"]),
    ("resources.limits.memory=0.05Gi", ["at least 100M"]),
    ("service.loadBalancerSourceRanges[0]=10.0.0.0/8", ["service.type=LoadBalancer"]),
    ("backup.serviceAccount.name=mine,backup.serviceAccount.annotations.a=b", ["either backup.serviceAccount.name"]),
    ("zones.enabled=true,replicas=6", ["Kubernetes 1.35"]),
])
def test_bad_values_are_refused_by_name(values, causes):
    done = template("--set", values)
    assert done.returncode and all(cause in done.stderr for cause in causes), done.stderr


def test_rendering_is_repeatable_and_a_changed_job_gets_a_new_name():
    objects = render()
    assert objects == render() and "Secret" not in objects
    assert objects["Job"]["metadata"]["name"] != render(image={"tag": "next"})["Job"]["metadata"]["name"]


def test_settings_reach_the_program_unchanged(tmp_path):
    text = "$(POD_NAME) $$ \"a\": {b} #c"
    found = variables(render(resources={"limits": {"memory": "4Gi"}}, settings={
        "durability": "periodic", "limits": {"max-clients": 2_000_000}, "cluster": {"balance": False}, "proxy": {"lossy-channels": text}}))
    expected = {"MARTLET_DURABILITY": "periodic", "MARTLET_LIMITS_MAX_CLIENTS": "2000000", "MARTLET_CLUSTER_BALANCE": "false",
                "MARTLET_PROXY_LOSSY_CHANNELS": text, "MARTLET_LIMITS_MAX_MEMORY": "2400mb"}
    assert {name: expand(found[name], {"POD_NAME": "pod"}) for name in expected} == expected
    subprocess.run([MARTLET, "serve", "--check"], env=expected, cwd=tmp_path, check=True)


@pytest.mark.parametrize(("memory", "limit"), [("1.5Gi", "900mb"), ("512Mi", "256mb"), ("256Mi", "64mb"), ("2G", "1117mb")])
def test_the_data_limit_follows_any_memory_quantity(memory, limit):
    assert variables(render(resources={"limits": {"memory": memory}}))["MARTLET_LIMITS_MAX_MEMORY"] == limit


@pytest.mark.parametrize("limit", ["900mb", "1g", "auto", 0])
def test_a_data_limit_within_the_pod_is_kept(limit):
    assert variables(render(settings={"limits": {"max-memory": limit}}))["MARTLET_LIMITS_MAX_MEMORY"] == str(limit)


def test_only_the_trial_shares_hosts():
    def affinity(*options):
        return render(*options)["StatefulSet"]["spec"]["template"]["spec"].get("affinity", {})

    assert affinity()["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0]["topologyKey"] == "kubernetes.io/hostname"
    assert "podAntiAffinity" not in affinity(f"--values={CHART}/values-trial.yaml")


def test_the_replica_port_opens_with_the_sentinel_port():
    assert "MARTLET_LISTEN_REPLICA" not in variables(render())
    assert variables(render(sentinel={"enabled": True}))["MARTLET_LISTEN_REPLICA"] == "[::]:6380"
    assert variables(render(sentinel={"enabled": True, "replicaReads": False}))["MARTLET_LISTEN_REPLICA"] == "off"


def test_the_client_service_can_be_a_load_balancer():
    service = render(service={"type": "LoadBalancer", "annotations": {"a": "b"}, "loadBalancerSourceRanges": ["10.0.0.0/8"]})["Service"]
    assert (service["metadata"]["name"], service["metadata"]["annotations"]) == ("martlet-client", {"a": "b"})
    assert (service["spec"]["type"], service["spec"]["loadBalancerSourceRanges"]) == ("LoadBalancer", ["10.0.0.0/8"])


def test_only_backups_get_the_cloud_identity():
    role = {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/backups"}
    objects = render(serviceAccountName="nodes", bootstrap={"enabled": False},
                     backup={"enabled": True, "s3": {"path": "bucket"}, "serviceAccount": {"annotations": role}})
    account, pod = objects["ServiceAccount"]["metadata"], objects["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    assert (account["name"], account["annotations"]) == (pod["serviceAccountName"], role)
    upload = {variable["name"]: variable.get("value") for variable in pod["initContainers"][-1]["env"]}
    assert upload["RCLONE_S3_ENV_AUTH"] == "true" and "RCLONE_S3_ACCESS_KEY_ID" not in upload
    assert objects["StatefulSet"]["spec"]["template"]["spec"]["serviceAccountName"] == "nodes"


def test_openshift_can_choose_the_ids():
    objects = render(podSecurityContext=dict.fromkeys(["runAsUser", "runAsGroup", "fsGroup"]), backup={"enabled": True, "existingClaim": "a"})
    assert not re.search(r"'(runAsUser|runAsGroup|fsGroup)'", str(objects)) and "runAsNonRoot" in str(objects)


def test_the_reused_values_of_an_older_release_suffice():
    backup = {"enabled": True, "existingClaim": "a"}
    old = render(acl=None, service=None, parameters=None, serviceAccountName=None, backup=backup | {"serviceAccount": None})
    assert all(old[kind] == render(backup=backup)[kind] for kind in ("StatefulSet", "CronJob"))


def test_nodes_get_their_zone_where_kubernetes_provides_it():
    assert "MARTLET_NODE_ZONE" in variables(render("--kube-version=1.35.0", zones={"enabled": True}, replicas=6))


def test_an_empty_list_of_peers_admits_nothing():
    rules = render(networkPolicy={"enabled": True, "clients": [], "monitoring": []})["NetworkPolicy"]["spec"]["ingress"]
    assert [[peer["podSelector"]["matchLabels"]["app.kubernetes.io/instance"] for peer in rule["from"]] for rule in rules] == [["martlet"]] * 2


def test_alerts_fire_for_their_own_release(tmp_path):
    on = {"enabled": True}
    rules = render(serviceMonitor=on, prometheusRule=on, backup=on | {"existingClaim": "backups", "alertAfterHours": 1})["PrometheusRule"]["spec"]
    assert not any(re.search(r'\bmartlet_\w+\b(?!\{namespace="store")', rule["expr"]) for rule in rules["groups"][0]["rules"])
    series = {
        'up{job="martlet",namespace="store",service="martlet",instance="a"}': 0,
        'up{job="martlet",namespace="store",service="other",instance="b"}': 0,
        'martlet_ready{namespace="other",service="martlet"}': 0,
        'martlet_proxy_ready{namespace="store"}': 0,
        'kube_cronjob_created{namespace="store",cronjob="martlet-backup"}': 0,
        'kube_pod_info{namespace="store",created_by_name="martlet",node="host",pod="a"}': 1,
        'kube_pod_info{namespace="store",created_by_name="martlet",node="host",pod="b"}': 1}
    (tmp_path / "rules.yml").write_text(yaml.safe_dump(rules))
    (tmp_path / "tests.yml").write_text(yaml.safe_dump({"rule_files": ["rules.yml"], "tests": [{
        "interval": "1m", "input_series": [{"series": name, "values": f"{value}+0x62"} for name, value in series.items()],
        "promql_expr_test": [{"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "62m", "exp_samples": [
            {"labels": f'{{alertname="Martlet{name}"}}', "value": 1} for name in ("ServerDown", "ProxyNotReady", "BackupOverdue", "NodesShareHost")]}]}]}))
    subprocess.run(["promtool", "test", "rules", tmp_path / "tests.yml"], check=True)
