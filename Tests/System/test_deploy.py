#!/usr/bin/env python3
"""The files of deploy/, as the tools that read them see them."""
import json
import re
import shutil
import subprocess
import urllib.request

import yaml

import alerts
import proxies
from certificates import Authority
from harness import ROOT, Skip, Suite, cluster, folder, wait_until

DEPLOY = ROOT / "deploy"
TOOLS = ROOT / ".build-venv/bin"

suite = Suite("deploy")


def accepts(*words, **options):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=600, **options)
    assert done.returncode == 0, f"{words}: status {done.returncode}\n{done.stdout}{done.stderr}"


def require(tool):
    if not shutil.which(tool):
        raise Skip(f"needs {tool}; run tools/setup --extended")


@suite.test
def containerfile(nodes):
    """the Containerfile is well made"""
    # Versions of Debian's packages are not pinned: the newest have the fixes.
    accepts(TOOLS / "hadolint", "--ignore", "DL3008", DEPLOY / "Containerfile")
    # test_containers.py has no network, and builds the image without its packages.
    assert "ca-certificates" in (DEPLOY / "Containerfile").read_text().split("\nFROM ")[-1]


@suite.test
def compose(nodes):
    """compose.yaml is what Compose reads"""
    accepts(TOOLS / "check-jsonschema", "--builtin-schema", "vendor.compose-spec", DEPLOY / "compose.yaml")


@suite.test
def kubernetes(nodes):
    """the manifests are what Kubernetes reads, and kustomization.yaml names them all"""
    files = sorted(path for path in (DEPLOY / "kubernetes").iterdir() if path.name != "kustomization.yaml")
    accepts(TOOLS / "python", TOOLS / "kubernetes-validate", "--strict", *files, DEPLOY / "sidecar/deployment.yaml")
    listed = yaml.safe_load((DEPLOY / "kubernetes/kustomization.yaml").read_text())["resources"]
    assert sorted(listed) == [path.name for path in files]
    # Each upgrade applies them again, and would put back what an operator has filled in.
    assert not any("kind: Secret" in path.read_text() for path in files)


@suite.test
def job_label(nodes):
    """pods have the job label that MartletServerDown selects"""
    labels = yaml.safe_load((DEPLOY / "kubernetes/statefulset.yaml").read_text())["spec"]["template"]["metadata"]["labels"]
    assert f'up{{job="{labels["job"]}"}}' in (DEPLOY / "prometheus/alerts.yml").read_text()


@suite.test
def memory(nodes):
    """a server refuses writes before its container runs out of memory"""
    service = yaml.safe_load((DEPLOY / "compose.yaml").read_text())["services"]["martlet-1"]
    pod = yaml.safe_load((DEPLOY / "kubernetes/statefulset.yaml").read_text())["spec"]["template"]["spec"]
    container = pod["containers"][0]
    variables = {variable["name"]: variable.get("value") for variable in container["env"]}
    name = "MARTLET_LIMITS_MAX_MEMORY"
    for data, limit in ((service["environment"].get(name), service["mem_limit"]),
                        (variables.get(name), container["resources"]["limits"]["memory"])):
        # docs/capacity.md: a process stays below 1.4 times its limit.
        assert data and 1.4 * megabytes(data) <= megabytes(limit), (data, limit)


def megabytes(text):
    number, unit = re.fullmatch(r"(\d+)([mg])i?b?", text.lower()).groups()
    return int(number) * {"m": 1, "g": 1024}[unit]


@suite.test
def variables(nodes):
    """every variable that a container is given is a setting"""
    text = "".join(path.read_text() for path in DEPLOY.rglob("*") if path.suffix in (".yaml", "") and path.is_file())
    names = set(re.findall(r"\bMARTLET_[A-Z0-9_]+", text))
    keys = re.findall(r"^\| `([a-z0-9.-]+)` \|", (ROOT / "docs/reference/configuration.md").read_text(), re.MULTILINE)
    known = {"MARTLET_" + re.sub("[.-]", "_", key).upper() for key in keys}
    assert len(names) > 5 and not names - known, names - known


@suite.test
def systemd(nodes):
    """the systemd unit is sound, and leaves the service few ways to do harm"""
    require("systemd-analyze")
    # In tenths: below 3 of 10.
    for unit in (DEPLOY / "systemd").glob("*.service"):
        accepts("systemd-analyze", "security", "--offline=yes", "--threshold=29", unit)


@suite.test
def prometheus(nodes):
    """Prometheus takes its configuration, the alerts, and what a server answers"""
    page = metrics(nodes)
    require("promtool")
    accepts("promtool", "check", "config", DEPLOY / "prometheus/prometheus.yml")
    # promtool objects to the unit of this released metric, which has a counterpart in seconds.
    accepts("promtool", "check", "metrics", input=page.replace("martlet_tls_certificate_days", "martlet_tls_certificate_left"))


@suite.test
def alerts_last(nodes):
    """each alert fires, lasts as long as its cause, and ends"""
    rules = DEPLOY / "prometheus/alerts.yml"
    names = {rule["alert"] for rule in yaml.safe_load(rules.read_text())["groups"][0]["rules"]}
    assert names == set(alerts.CASES), names ^ set(alerts.CASES)
    require("promtool")
    with folder() as place:
        alerts.write_tests(rules, place / "tests.yml")
        accepts("promtool", "test", "rules", place / "tests.yml")


@suite.test
def metric_names(nodes):
    """alerts and dashboard ask for metrics that there are"""
    known = set(re.findall(r"^# TYPE (\S+)", metrics(nodes), re.MULTILINE))
    rules = yaml.safe_load((DEPLOY / "prometheus/alerts.yml").read_text())["groups"][0]["rules"]
    panels = json.loads((DEPLOY / "grafana/martlet.json").read_text())["panels"]
    asked = [rule["expr"] for rule in rules] + [target["expr"] for panel in panels for target in panel["targets"]]
    for expression in asked:
        # test_proxy.py checks the names of a proxy's metrics.
        for name in re.findall(r"\bmartlet_(?!proxy_)\w+", expression):
            assert {name, name.removesuffix("_bucket")} & known, f"{name} of {expression}"
    assert all(rule["annotations"]["description"] for rule in rules)


def metrics(nodes):
    address = f"http://127.0.0.1:{nodes.nodes[0]['admin_port']}/metrics"
    with urllib.request.urlopen(address, timeout=10) as answer:
        return answer.read().decode()


def main():
    # Some metrics are only there with TLS, proxies, retention or a backup.
    with folder() as path, cluster(1, [*Authority(path).settings("allowed"), proxies.SECRET, "journal.retention=1h"]) as nodes:
        nodes.wait_ready()
        with nodes.connect() as client:
            wait_until(lambda: client.run("BACKUP.RECORD", "1") == b"+OK\r\n", 30, "a backup is recorded")
        suite.check_all(nodes)
    suite.end()


if __name__ == "__main__":
    main()
