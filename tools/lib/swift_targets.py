"""The package's dependency graph, and the compiler processes that work on it."""
import dataclasses
import json
import os
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

@dataclasses.dataclass(frozen=True)
class Compiler:
    """A process that compiles a Swift module."""

    target: str
    pid: int
    cpu_seconds: float

def compilers(checkout: Path) -> Iterator[Compiler]:
    """Yield each process whose command line names a module and the checkout's main build directory."""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            arguments = (process / "cmdline").read_text(errors="replace").split("\0")
            if "-module-name" not in arguments or not any(f"{checkout}/.build/" in word for word in arguments):
                continue
            user, system = (process / "stat").read_text().rpartition(")")[2].split()[11:13]
        except OSError:
            continue  # The process has ended.
        target = arguments[arguments.index("-module-name") + 1]
        yield Compiler(target, int(process.name), (int(user) + int(system)) / os.sysconf("SC_CLK_TCK"))

def describe(checkout: Path) -> tuple[dict[str, list[str]], dict[str, float]]:
    """Return the direct dependencies and the bytes of source code of the package's targets, by module name.

    The products of other packages are included, without dependencies or a size."""
    package = json.loads(subprocess.check_output(["swift", "package", "describe", "--type", "json"], cwd=checkout))
    dependencies: dict[str, list[str]] = {}
    sizes: dict[str, float] = {}
    for target in package["targets"]:
        name = module_name(target["name"])
        products = target.get("product_dependencies", [])
        dependencies |= {product: [] for product in products}
        dependencies[name] = [*map(module_name, target.get("target_dependencies", [])), *products]
        sizes[name] = sum((checkout / target["path"] / file).stat().st_size for file in target["sources"])
    return dependencies, sizes

def module_name(target: str) -> str:
    return target.replace("-", "_")

class Chains:
    """The longest chains of dependent targets in a build. A target is one compiler job, so they bound the build's time."""

    def __init__(self, dependencies: Mapping[str, list[str]], costs: Mapping[str, float], goals: list[str]) -> None:
        self._dependencies, self._costs = dependencies, costs
        # The most expensive chain that ends with each target. Dependencies are inserted before their dependents.
        self._ending: dict[str, list[str]] = {}
        self.longest = max(map(self._chain_to, goals), key=self.cost)
        self._remaining = dict.fromkeys(self._ending, 0.0)
        for target in reversed(self._ending):
            self._remaining[target] += costs.get(target, 0)
            for dependency in dependencies[target]:
                self._remaining[dependency] = max(self._remaining[dependency], self._remaining[target])

    def __contains__(self, target: str) -> bool:
        return target in self._ending

    def cost(self, chain: list[str]) -> float:
        return sum(self._costs.get(target, 0) for target in chain)

    def remaining(self, target: str) -> float:
        """The fraction of the build that can't be done before the target starts."""
        return self._remaining[target] / self.cost(self.longest)

    def _chain_to(self, target: str) -> list[str]:
        if target not in self._ending:
            chains = [self._chain_to(dependency) for dependency in self._dependencies[target]]
            self._ending[target] = [*max(chains, key=self.cost, default=[]), target]
        return self._ending[target]


class Estimate:
    """How far a build has come, by the longest chain that still waits for a running target."""

    def __init__(self, chains: Chains) -> None:
        self._chains = chains
        # An incremental build starts in the middle of the chain.
        self._whole = self._done = 0.0

    def fraction_done(self, running: list[str]) -> float:
        """Never falls."""
        if remaining := max(map(self._chains.remaining, running), default=0):
            self._whole = max(self._whole, remaining)
            self._done = max(self._done, 1 - remaining / self._whole)
        return self._done
