"""tools/test and tools/dev-test in a small repository, where stand-ins for the builds and tests log their calls."""
import os
import shutil
import subprocess

import pytest

from harness import ROOT

STAND_IN = """#!/bin/sh
call="${TEST_TARGET:+$TEST_TARGET }$(basename "$0") $*"
echo "$call" >>.build/calls
case $call in
    *--xunit-output*) echo '<testsuite><testcase name="a"/></testsuite>' >"${3%.xml}-swift-testing.xml" ;;
    quickstart*) mkdir -p .build-venv && touch .build-venv/.installed ;;
esac
if [ -n "$INTERRUPTED" ] && [ "$call" = "$INTERRUPTED" ]; then
    kill -TERM "$(ps -o ppid= -p $PPID)" && sleep 60
fi
[ "$call" != "$FAILING" ] || exit 1
case $FAILING_LONG:$call in 1:python*--long*) exit 1 ;; esac
case $call in teeth*) echo "1 of 1 planted bugs found" ;; esac
echo "1 passed, 0 failed"
"""
TOOLS = ["build", "setup", "lint", "quickstart", "teeth", "asserts", "bench", "model-check", "commit-id"]
TEETH = [f"teeth --part {number}/4" for number in range(1, 5)]


class Repository:
    def __init__(self, root):
        self.root, self.table = root, root / "tools/lib/testing/costs.txt"
        shutil.copytree(ROOT / "tools/lib/testing", root / "tools/lib/testing")
        for name in ("tools/test", "tools/dev-test", "tools/dev-build", ".gitignore"):
            shutil.copy(ROOT / name, root / name)
        for name in [*(f"tools/{tool}" for tool in TOOLS), ".build/release/martlet", ".build-venv/bin/python", "bin/swift"]:
            self.write(name, STAND_IN).chmod(0o755)
        for name in ("System/compare_commands.py", "System/test_locks.py", "SimulationTests/Corpus/regressions.txt"):
            self.write(f"Tests/{name}", "")
        self.write("Tests/ATests/Lease.swift", "struct LeaseTests {\n    @Test(arguments: [1])\n    func expiresOnce() {}\n}\n")
        self.write("Tests/BTests/Other.swift", "struct OtherTests {\n    @Test func other() {}\n    func expiresOnce() {}\n}\n")
        subprocess.run(["git", "init", "-q", root], check=True)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def run(self, command, status=0, **variables):
        """The calls that the command made."""
        calls = self.write(".build/calls", "")
        done = subprocess.run(f"exec tools/{command}", shell=True, cwd=self.root, capture_output=True, text=True, timeout=300,
                              env=dict(os.environ, PATH=f"{self.root}/bin:{os.environ['PATH']}", TEST_ALL_PACKAGES="1", **variables))
        self.output = done.stdout + done.stderr
        assert done.returncode == status, self.output
        return calls.read_text().splitlines()


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


def starting(prefix, calls):
    return sorted(call for call in calls if call.startswith(prefix))


def test_failed_repeats_only_what_failed(repository):
    assert starting("teeth", repository.run("test teeth", 1, FAILING=TEETH[1])) == TEETH
    repository.write("fix", "")
    assert starting("teeth", repository.run("test --failed")) == [TEETH[1]]
    assert repository.run("test --failed") == []


def test_failed_keeps_the_rounds_of_a_long_run(repository):
    [call] = starting("python", repository.run("test test_locks.py --long", 1, FAILING_LONG="1"))
    assert starting("python", repository.run("test --failed", 1, FAILING_LONG="1")) == [call]


def test_failed_includes_what_a_failed_prerequisite_prevented(repository):
    assert starting("model", repository.run("test model", 1, FAILING="setup --extended")) == []
    assert starting("model", repository.run("test --failed")) == ["model-check "]


@pytest.mark.parametrize("again", ["--failed", "--resume", "--resume --jobs 2"])
@pytest.mark.parametrize("failing", ["model-check ", "setup --extended --apt-only"])
def test_no_rerun_forgets_a_failure(repository, again, failing):
    repository.run("test lint")
    repository.run("test model lint", 1, FAILING=failing)
    calls = repository.run(f"test {again}")
    assert starting(("model", "python", "swift test"), calls) == ["model-check "]


def test_failed_keeps_the_jobs_of_other_parts(repository):
    repository.run("test model lint", 1, FAILING="setup --extended")
    assert starting(("model", "lint"), repository.run("test --failed --only lint")) == ["lint "]
    assert starting(("model", "lint"), repository.run("test --failed")) == ["model-check "]


def test_failed_repeats_the_calibration(repository):
    [calibration] = starting("martlet", repository.run("test teeth"))
    repository.run("test teeth", 1, FAILING=calibration)
    assert starting(("martlet", "teeth"), repository.run("test --failed")) == [calibration]


def test_first_run_needs_no_build_directory(repository):
    shutil.rmtree(repository.root / ".build")
    done = subprocess.run(["tools/test", "lint"], cwd=repository.root, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr


def test_ci_warns_of_a_base_that_it_cannot_find(repository):
    repository.run("test --ci --list", CI_BASE="orign/main")
    assert "CI_BASE=orign/main is ignored" in repository.output


def test_resume_omits_what_passed_on_the_same_sources(repository):
    repository.run("test teeth test_locks.py unit-io-release", 1, FAILING=TEETH[0])
    calls = repository.run("test --resume")
    assert starting(("teeth", "python", "swift test"), calls) == [TEETH[0]]
    repository.write("Tests/System/test_locks.py", "# edited")
    assert len(starting(("teeth", "python", "swift test"), repository.run("test --resume"))) == 6


def test_resume_continues_after_an_interruption(repository):
    calls = repository.run("test quickstart bench test_locks.py --jobs 1", 1, INTERRUPTED="quickstart --no-build --once")
    assert starting(("bench", "python"), calls) == ["bench --quick --no-build"]
    calls = repository.run("test --resume")
    assert [call.split()[0] for call in starting(("bench", "python", "quickstart"), calls)] == ["python", "quickstart"]


def test_new_file_needs_a_recorded_budget(repository):
    repository.write("Tests/System/test_new.py", "")
    repository.run("test test_new.py", 1)
    assert "FAILED test_new.py: has no CPU budget" in repository.output
    repository.run("test --resume", 1)
    [build] = [line for line in repository.table.read_text().splitlines() if line.endswith(" build")]
    repository.run("test --failed --record")
    repository.run("test test_new.py")
    assert build in repository.table.read_text().splitlines()


def test_ci_starts_with_the_quickstart_and_reports_unit_tests_first(repository):
    repository.table.write_text(repository.table.read_text() + "5000 model\n")
    calls = repository.run("test --ci --slice 1/1")
    order = ["quickstart --once", "build martlet", "build martlet-testkit", "build martletPackageTests", "unit-core", "unit-io"]
    positions = [next(number for number, call in enumerate(calls) if text in call) for text in order]
    assert positions == sorted(positions) and len(starting("quickstart", calls)) == 1 and "lint " in calls
    assert "model" in repository.output.rpartition("== ")[2].partition("NOT RUN")[2] and starting("model", calls) == []


@pytest.mark.parametrize("name", ["LeaseTests", "expiresOnce", "ATests", "ATests.LeaseTests/expiresOnce"])
def test_dev_test_builds_only_the_target_of_a_unit_test(repository, name):
    [call] = [call for call in repository.run(f"dev-test {name}") if "swift" in call]
    assert call.startswith("ATests swift test") and call.endswith(f"--scratch-path .build-dev --filter {name}")


def test_dev_test_rebuilds_before_system_tests(repository):
    calls = [call.split()[-1] for call in repository.run("dev-test test_locks.py") if "commit-id" not in call]
    assert calls == ["martlet", "martlet-testkit", str(repository.root / "Tests/System/test_locks.py")]


@pytest.mark.parametrize("command", ["dev-test Missing", "dev-test test_missing.py", "test missing", "test --ci --slice 0/4", "test --slice 1/4", "test --failed"])
def test_bad_arguments_are_refused(repository, command):
    assert repository.run(command, 2) == []
