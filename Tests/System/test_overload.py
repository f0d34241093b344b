"""Job libraries drain a backlog that has filled the cluster. tools/overload runs every combination; this runs each library once."""
import os
import re
import subprocess

import harness
import pytest

# About 200 jobs: a list of job IDs is a long queue only from 128 on.
SCALE = ("--maxmemory", "3", "--job-size", "12000")


@pytest.mark.parametrize("library, options", [
    ("Celery", "--entry follower --workers before"),
    ("Celery", "--entry proxy --workers after"),
    ("Sidekiq", "--entry proxy --workers before"),
    ("RQ", "--entry follower --workers after"),
    # Its worker needs 0.8 MB however few jobs there are, which would leave a smaller reserve no room for logins.
    ("BullMQ", "--entry proxy --workers after --kill-leader --maxmemory 8 --job-size 30000"),
    ("Dramatiq", "--entry follower --workers after --quota"),
    ("Huey", "--entry follower --workers before"),
    ("Martlet", "--entry proxy --workers after --spread"),
])
def test_a_full_queue_drains(library, options):
    done = subprocess.run([harness.ROOT / "tools/overload", "--only", library, *SCALE, *options.split()],
                          env=os.environ | {"MARTLET": str(harness.MARTLET)}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(rf"^\| {library} \|.* ([\d,]{{3,}}) of \1 \| 0 \| ok \|$", done.stdout, re.MULTILINE), done.stdout
