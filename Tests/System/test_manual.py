"""The README's examples print what their comments say, and the benchmark page matches its data."""
import json
import re
import subprocess
import sys
from collections.abc import Iterator

import pytest

import harness

sys.path.append(str(harness.ROOT / "tools/lib"))
from benchmarks import method_page, network_report, page, report, scale_report  # noqa: E402
from benchmarks.jobs import standalone_port  # noqa: E402

README = (harness.ROOT / "README.md").read_text()


def code_after(marker: str) -> str:
    return README.split(f"\n{marker}")[1].split("```python\n")[1].split("```")[0]


@pytest.fixture(scope="module")
def port() -> Iterator[int]:
    with harness.cluster(3, (*harness.CALM, "cluster.shards=1", "journal.segment-size=1mb")) as nodes:
        yield nodes.nodes[1]["plain_port"]


@pytest.mark.parametrize("name", ["Cache", "Queue", "Lock", "Throttle", "Sessions", "Change capture", "Rate limit"])
def test_readme_example(port: int, name: str) -> None:
    setup, example = code_after("## Examples"), code_after(f"**{name}**")
    expected = re.findall(r"^print\(.*\) +# (.*)$", example, re.MULTILINE)
    assert expected and "port=7041" in setup
    program = setup.replace("port=7041", f"port={port}") + example
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == expected


def test_benchmark_page_is_generated_from_its_data() -> None:
    document = json.loads((harness.ROOT / "docs/benchmarks.json").read_text())
    text = (harness.ROOT / "docs/benchmarks.md").read_text()
    assert text == page.markdown(document)
    assert README == page.with_summary(README, document)
    assert len(text.split()) <= 2000
    results = report.leading_results(document)
    assert results, "run tools/bench --publish"
    assert standalone_port.svg(results) == (harness.ROOT / "docs" / standalone_port.CHART).read_text()
    assert method_page.markdown(document) == (harness.ROOT / "docs" / method_page.PATH).read_text()
    assert scale_report.svg(network_report.by_row(document)) == (harness.ROOT / "docs" / scale_report.CHART).read_text()
