"""How tools/failover-table turns a client's requests into a cell."""
import sys

import harness
import pytest

sys.path.insert(0, str(harness.ROOT / "tools/lib"))
from recovery.verdict import Recovery, Request, judge  # noqa: E402

WORKING = "." * 10


@pytest.mark.parametrize(("history", "silence", "cell"), [
    (WORKING, 0, "1.0"),
    ("ee" + WORKING, 0, "3.0"),
    ("s" + WORKING, 0, "5.0"),
    ("ll" + WORKING, 0, "3.0†"),
    ("eoo" + WORKING, 0, "4.0"),
    (WORKING + "e" + WORKING, 0, "12.0"),
    ("eoo" * 10, 0, "no"),
    ("s" * 20, 0, "no"),
    ("l" * 20, 0, "no†"),
    (WORKING, 5, "no"),
    ("", 30, "no"),
])
def test_cell(history, silence, cell):
    """Each letter is a request of one second: (e)rror, (l)ost write, (o)ther node's key, or a (s)tall of five."""
    requests, now = [], 0
    for number, letter in enumerate(history):
        sent, now = now, now + (5 if letter == "s" else 1)
        requests.append(Request(f"{'other' if letter == 'o' else 'failed'}:{number}", sent, now, "ERR" if letter == "e" else "1"))
    stored = {request.key for request, letter in zip(requests, history, strict=True) if letter != "l"}
    assert judge(requests, stored, "failed", 0, now + silence).cell == cell


def test_worst_run_keeps_the_losses_of_faster_runs():
    assert Recovery.worst([Recovery(1, 3, ""), Recovery(2, 0, "")]).cell == "2.0†"
