"""The default tier and the quickstart see only what their own setup installs."""
import importlib.util
import pathlib
import subprocess
import sys

import pytest
from harness import ROOT

sys.path.insert(0, str(ROOT / "tools/lib"))

from testing import fresh_machine  # noqa: E402
from testing.catalog import Catalog, Tier  # noqa: E402
from testing.scheduler import Job, Scheduler  # noqa: E402

CATALOG = Catalog()
SETUPS = {check.job.name: check.job.setup for check in CATALOG.checks}
# Shell commands that succeed after tools/setup --extended.
QUICKSTART = ["redis-cli --version", "python3 -c 'import ssl, venv'", "echo | awk 1", "git --version", "swift-build --version",
              "echo '#include <string>' | clang++ -x c++ -fsyntax-only -"]
DEFAULT = ["shellcheck --version", "/usr/bin/python3 -c 'import yaml'"]
EXTENDED = ["ruby -v", "/usr/bin/ruby -v", "curl --version", "echo '#include <valgrind/valgrind.h>' | cc -E -", "ls /usr/share/php/*",
            "ls .build-venv/search/*"]


@pytest.fixture(scope="module")
def logs(tmp_path_factory):
    return tmp_path_factory.mktemp("logs")


@pytest.mark.parametrize("job, expected", [("quickstart", QUICKSTART), ("test_join.py", QUICKSTART + DEFAULT),
                                           ("test_join_sidekiq.py", QUICKSTART + DEFAULT + EXTENDED)])
def test_a_job_sees_the_packages_of_its_setup(logs, monkeypatch, job, expected):
    monkeypatch.delenv(fresh_machine.OPT_OUT, raising=False)
    script = 'for command; do if sh -c "$command" >/dev/null 2>&1; then echo "$command"; fi; done'
    Scheduler([Job("probe", ["sh", "-c", script, "sh", *QUICKSTART, *DEFAULT, *EXTENDED], setup=SETUPS[job])], 1, logs).run()
    assert (logs / "probe.log").read_text().splitlines() == expected


def test_every_job_of_the_default_tier_is_restricted():
    jobs = CATALOG.jobs([check for check in CATALOG.checks if check.tier is Tier.DEFAULT], {}, calibrates=False)
    assert [job for job in jobs if not job.setup] == [CATALOG.setup]


def test_the_demonstration_imports_only_redis_py(tmp_path):
    """In CI, the tests' Python packages have replaced the quickstart's by the time that it runs."""
    for name in ("redis", "async_timeout"):
        if found := importlib.util.find_spec(name):
            (tmp_path / name).symlink_to(pathlib.Path(found.origin).parent)
    subprocess.run([sys.executable, "-S", "-B", ROOT / "tools/lib/demonstration.py", "--help"], env={"PYTHONPATH": str(tmp_path)}, check=True)
