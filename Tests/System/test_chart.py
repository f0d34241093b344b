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
