"""The GitHub Actions workflow passes actionlint, and calls the project's scripts with options that they have."""
import os
import re
import subprocess

import pytest

from harness import ROOT

ACTIONLINT = ROOT / ".build-actionlint/bin/actionlint"
WORKFLOW = ROOT / ".github/workflows/ci.yml"


@pytest.mark.skipif(not ACTIONLINT.exists(), reason="needs actionlint; run tools/setup --extended")
def test_actionlint():
    done = subprocess.run([ACTIONLINT, *WORKFLOW.parent.iterdir()], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_scripts_and_their_options_exist():
    calls = re.findall(r"^ *run: ((?:tools|\.ci)/\S+)(.*)$", WORKFLOW.read_text(), re.MULTILINE)
    assert {".ci/run", "tools/test", "tools/release"} <= {script for script, _ in calls}
    for script, arguments in calls:
        assert os.access(ROOT / script, os.X_OK), script
        if options := set(re.findall(r"--[a-z-]+", arguments)):
            usage = subprocess.run([ROOT / script, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
            assert options <= set(re.findall(r"--[a-z-]+", usage)), (script, usage)
