"""The harness and the runner never report a pass for a test that failed, was skipped or didn't run."""
import os
import shutil
import subprocess
import sys

import pytest

from harness import ROOT

sys.path.insert(0, str(ROOT / "tools/lib"))

from testing import regressions  # noqa: E402
from testing.scheduler import Job, Mode, Scheduler, report  # noqa: E402

THREAD = "thread = threading.Thread(target=lambda: 1 / 0); thread.start(); thread.join()"


def script(*bodies, end="suite.end()"):
    tests = "".join(f"@suite.test\ndef case():\n    {body}\n" for body in bodies)
    return (f"import os, threading, harness\nsuite = harness.Suite('sample')\ndef skip(why): raise harness.Skip(why)\n"
            f"{tests}suite.check_all()\n{end}\n")


def module(*bodies):
    tests = "".join(f"def test_{number}():\n    {body}\n" for number, body in enumerate(bodies))
    return f"import os, threading, harness\nfrom pytest import skip\n{tests}"


@pytest.fixture
def run(tmp_path):
    """Runs files with the given sources; returns the exit status, the line of counts and the summary."""
    def run_files(*sources, options=()):
        paths = [tmp_path / f"test_{number}.py" for number in range(len(sources))]
        for path, source in zip(paths, sources, strict=True):
            path.write_text(source)
        done = subprocess.run([ROOT / "Tests/System/run", *options, *paths], capture_output=True, text=True, timeout=600,
                              env=dict(os.environ, PYTHONPATH=str(ROOT / "Tests/System")))
        return done.returncode, done.stdout.splitlines()[-1], done.stdout.rpartition(" total\n")[2]
    return run_files


@pytest.mark.parametrize("style", [script, module])
@pytest.mark.parametrize("body, options, status, counts, text", [
    ("pass", ["--no-skips"], 0, "2 passed, 0 failed", ""),
    ("raise KeyError('cause')", [], 1, "1 passed, 1 failed", "KeyError: 'cause'"),
    ("skip('needs a tool')", [], 0, "1 passed, 0 failed, 1 skipped", "needs a tool"),
    ("skip('needs a tool')", ["--no-skips"], 1, "1 passed, 1 failed, 1 skipped", "--no-skips"),
    (THREAD, [], 1, "1 passed, 1 failed", "ZeroDivisionError"),
    ("os._exit(0)", [], 1, "0 passed, 1 failed", "reported no result"),
], ids=["pass", "failure", "skip", "forbidden skip", "thread", "early exit"])
def test_outcomes(run, style, body, options, status, counts, text):
    *found, summary = run(style(body, "pass"), options=options)
    assert found == [status, counts] and text in summary, summary


def test_files_that_run_nothing_fail(run):
    assert run(script("pass"), script(), "", "print('0 passed, 0 failed')", "class TestNothing: pass")[:2] == (1, "1 passed, 4 failed")


def test_skipped_files_count_as_skipped(run):
    skipped = (script("pass").replace("check_all()", "skip_all('needs root')"),
               module("pass") + "skip('needs root', allow_module_level=True)")
    assert run(script("pass"), *skipped)[:2] == (0, "1 passed, 0 failed, 2 skipped")
    assert run(*skipped)[:2] == (1, "0 passed, 1 failed, 2 skipped")


@pytest.mark.parametrize("end", [f"{THREAD}; suite.end()", "print('1 passed, 0 failed'); exit(3)"], ids=["thread", "status"])
def test_failure_after_the_last_test(run, end):
    assert run(script("pass", end=end))[:2] == (1, "1 passed, 1 failed")


@pytest.mark.parametrize("has_shared", [False, True])
def test_ci_forbids_skips_only_beside_the_shared_files(tmp_path, has_shared):
    clone = tmp_path / "clone"
    shutil.copytree(ROOT / ".ci", clone / ".ci")
    (clone / "tools").mkdir()
    (clone / "tools/test").write_text('#!/bin/sh\necho "$@"\n')
    (clone / "tools/test").chmod(0o755)
    if has_shared:
        (tmp_path / "shared").mkdir()
    assert subprocess.check_output([clone / ".ci/run"], text=True).split() == ["--ci", *["--no-skips"] * has_shared]


def test_failed_prerequisite_stops_only_its_dependents(tmp_path):
    build, other = Job("build", ["false"]), Job("other", ["true"])
    jobs = [build, Job("dependent", ["true"], needs=[build]), other]
    outcomes = Scheduler(jobs, 1, tmp_path).run()
    assert set(outcomes) == {build, other}
    assert report(jobs, {other: outcomes[other]}, allows_skips=True) == 1


def test_hung_job_fails(tmp_path):
    job = Job("hung", ["sleep", "600"], limit_seconds=1)
    assert "interrupted" in Scheduler([job], 1, tmp_path).run()[job].result.failures[-1]


def test_slots_and_priorities(tmp_path):
    modes = {"a": Mode.SHARED, "b": Mode.SHARED, "alone": Mode.EXCLUSIVE, "c": Mode.SHARED, "idle": Mode.IDLE}
    jobs = [Job(name, ["sh", "-c", "echo $TEST_PORTS; nice"], mode=mode) for name, mode in modes.items()]
    a, b, alone, c, idle = map(Scheduler(jobs, 4, tmp_path).run().get, jobs)
    assert max(b.started, idle.started) < a.started + a.seconds <= alone.started
    assert b.started + b.seconds <= alone.started and alone.started + alone.seconds <= c.started
    logs = {name: (tmp_path / f"{name}.log").read_text().split() for name in modes}
    assert (logs["a"][0], logs["b"][0], logs["idle"][-1]) == ("11000-13500", "13500-16000", "19")


def test_heavy_job_takes_two_slots_and_is_not_overtaken(tmp_path):
    modes = {"first": Mode.HEAVY, "beside": Mode.SHARED, "second": Mode.HEAVY, "last": Mode.SHARED}
    jobs = [Job(name, ["true"], mode=mode) for name, mode in modes.items()]
    first, beside, second, last = map(Scheduler(jobs, 4, tmp_path).run().get, jobs)
    end = min(first.started + first.seconds, beside.started + beside.seconds)
    assert beside.started < end <= second.started <= last.started


@pytest.mark.parametrize("status", ["true", "false"])
def test_later_job_waits_without_holding_up_others(tmp_path, status):
    build = Job("build", [status])
    unit = Job("unit", ["true"], needs=[build])
    late, other = Job("late", ["true"], mode=Mode.EXCLUSIVE, after=[unit, Job("not selected", ["true"])]), Job("other", ["true"])
    ended = []
    Scheduler([build, late, unit, other], 1, tmp_path, lambda job, _: ended.append(job)).run()
    assert ended == ([build, unit, late, other] if status == "true" else [build, late, other])


def test_jobs_get_their_own_network(tmp_path):
    if subprocess.run(["unshare", "--net", "ip", "link", "set", "lo", "up"], capture_output=True).returncode:
        pytest.skip("needs the right to create a network namespace")
    program = ("import os, socket; server = socket.create_server(('127.0.0.1', 0)); socket.create_connection(server.getsockname());"
               "print(os.readlink('/proc/self/ns/net'))")
    jobs = [Job(name, [sys.executable, "-c", program], uses_network=name == "host") for name in ("host", "private")]
    assert not any(outcome.result.failures for outcome in Scheduler(jobs, 2, tmp_path).run().values())
    host, private = ((tmp_path / f"{job.name}.log").read_text().strip() for job in jobs)
    assert host == os.readlink("/proc/self/ns/net") != private


@pytest.mark.parametrize("capability", ["sys_admin", "net_admin"])
def test_jobs_share_the_network_where_a_namespace_is_not_permitted(capability):
    drop = ["setpriv", f"--bounding-set=-{capability}", f"--inh-caps=-{capability}"] * (os.geteuid() == 0)
    found = subprocess.check_output([*drop, sys.executable, ROOT / "tools/lib/testing/supervisor.py", "normal", "private",
                                     "readlink", "/proc/self/ns/net"], text=True)
    assert found.strip() == os.readlink("/proc/self/ns/net")


def test_each_file_is_in_exactly_one_tier():
    def jobs(*options):
        return set(subprocess.check_output([ROOT / "tools/test", "--list", *options], text=True).splitlines())

    default, extended = jobs(), jobs("--extended")
    assert default & extended == {"build", "build testkit", "calibration", "setup"}
    # The extended tier's first batch includes the default seeds.
    assert (default | extended) - {"seeds 1..20"} == jobs("--all")
    assert {name.split()[0] for name in jobs("--all")} >= {path.name for path in (ROOT / "Tests/System").glob("test_*.py")}


def test_each_simulator_regression_has_its_guards():
    guards = [guard for row in regressions.read() for guard in row.guards]
    assert guards and [guard for guard in guards if not regressions.exists(guard)] == []


@pytest.mark.parametrize("guard", ["bug:lost-read", "SplitTests.slices", "TopologyTests.SplitTests.slices", "NodeTests.MoveTests.slices",
                                   "NodeTests.SplitTests.slice", "NodeTests.SplitTests.splitUnheard"])
def test_a_guard_must_name_a_planted_bug_or_a_test_exactly(guard):
    assert not regressions.exists(guard)
