"""`martlet simulate` and `martlet workload` run the second program, martlet-testkit."""
import os
import shutil
import subprocess

import pytest
from harness import MARTLET

TESTKIT = MARTLET.resolve().with_name("martlet-testkit")


def run(*command, **options):
    return subprocess.run(command, capture_output=True, text=True, timeout=120, **options)


@pytest.mark.parametrize("words", [["simulate", "--help"], ["help", "simulate"]])
def test_help_shows_the_options(words):
    done = run(MARTLET, *words)
    assert (done.returncode, done.stderr) == (0, "")
    assert "USAGE: martlet simulate" in done.stdout and "--list-bugs" in done.stdout


def test_the_general_help_lists_all_subcommands():
    done = run(MARTLET, "--help", "simulate")
    assert all(f"\n  {name} " in done.stdout for name in ("serve", "simulate", "workload"))


def test_a_usage_error_keeps_its_status():
    done = run(MARTLET, "workload", "--nodes", "127.0.0.1", "--kinds", "nope")
    assert done.returncode == 64 and "there is no kind 'nope'" in done.stderr


def test_a_symbolic_link_finds_the_second_program(tmp_path):
    (tmp_path / "martlet").symlink_to(MARTLET.resolve())
    done = run("martlet", "simulate", "--list-bugs", cwd="/", env=dict(os.environ, PATH=str(tmp_path)))
    assert done.returncode == 0 and "waking-renews-lease" in done.stdout


def test_a_missing_second_program_is_named(tmp_path):
    program = shutil.copy(MARTLET, tmp_path)
    done = run(program, "simulate", "--list-bugs")
    assert done.returncode == 69
    assert f"{tmp_path}/martlet-testkit: No such file" in done.stderr and "tools/build martlet-testkit" in done.stderr
    assert "simulate" in run(program, "--help").stdout


def test_a_second_program_that_is_martlet_itself_is_refused(tmp_path):
    program = shutil.copy(MARTLET, tmp_path)
    (tmp_path / "martlet-testkit").symlink_to(program)
    done = run(program, "simulate", "--list-bugs")
    assert done.returncode == 69 and "martlet-testkit: it is martlet itself" in done.stderr


def test_a_second_program_of_another_commit_warns():
    done = run(TESTKIT, "simulate", "--list-bugs", env=dict(os.environ, TESTKIT_CALLER_VERSION="0.1.0 (commit 1)"))
    assert done.returncode == 0 and "but martlet is 0.1.0 (commit 1)" in done.stderr
