"""Command lines for Java and Go programs whose Redis libraries Debian does not package."""
import os
import pathlib
import shutil
import subprocess

import pytest

from harness import ROOT

LIBRARIES = ROOT.parent / "shared/references/client-libraries"
GOPATH = pathlib.Path("/usr/share/gocode")
JARS = [pathlib.Path(f"/usr/share/java/{name}.jar") for name in ("commons-pool2", "gson", "slf4j-api", "slf4j-nop")]
Command = list[str | pathlib.Path]


def require(library: str, compiler: str, packaged: list[pathlib.Path]) -> pathlib.Path:
    if not (LIBRARIES / library).exists():
        pytest.skip(f"needs {LIBRARIES / library}")
    if not shutil.which(compiler) or not all(path.exists() for path in packaged):
        pytest.skip("needs tools/setup --extended")
    return LIBRARIES / library


def with_jedis(source: pathlib.Path) -> Command:
    jars = [require("jedis-5.2.0.jar", "javac", JARS), *JARS]
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", ":".join(map(str, jars)), source]


def with_go_redis(source: pathlib.Path, scratch: pathlib.Path) -> Command:
    archive = require("go-redis-9.14.1.tar.xz", "go", [GOPATH / "src/github.com/cespare/xxhash"])
    subprocess.run(["tar", "-xf", archive, "-C", scratch], check=True)
    package = scratch / "src/client"
    package.mkdir()
    shutil.copy(source, package)
    # In GOPATH mode, only a package with this file may import a path that ends in a major version.
    (package / "go.mod").write_text("module client\n")
    subprocess.run(["go", "build", "-gcflags=github.com/...=-N -l"], cwd=package, check=True,
                   env={**os.environ, "GO111MODULE": "off", "GOPATH": f"{scratch}:{GOPATH}", "GOCACHE": str(scratch / "cache")})
    return [package / "client"]
