"""Memory that a mass deletion frees is reused for larger values."""
import pathlib

import harness

KEY_COUNT = 40_000


def value(number: int) -> str:
    return f"{number:08}" * 100


def test_larger_values_reuse_freed_memory() -> None:
    with harness.cluster(1) as cluster, harness.client_of(cluster, 1) as client:
        def resident() -> int:
            status = pathlib.Path(f"/proc/{cluster.nodes[0]['pid']}/status").read_text()
            return int(status.split("RssAnon:")[1].split()[0]) * 1024

        batches = [range(first, first + 200) for first in range(0, KEY_COUNT, 200)]
        for batch in batches:
            client.mset({f"small:{number}": value(number) for number in batch})
        before = resident()
        # Every fifth key survives, so no hole can hold one of the larger values.
        for batch in batches:
            client.delete(*(f"small:{number}" for number in batch if number % 5))
        for first in range(0, 4000, 10):
            client.mset({f"large:{number}": "x" * 5000 for number in range(first, first + 10)})
        assert resident() - before < 10_000_000, "20 MB of new values should fit into 27 MB of freed memory"
        survivors = range(0, KEY_COUNT, 5)
        assert client.mget([f"small:{number}" for number in survivors]) == [value(number) for number in survivors]
