"""Wall clocks of nodes that a test can set while they run."""
import contextlib
import os
import pathlib
import shutil
import struct
import subprocess
from unittest import mock

import harness
import shims


class Clock:
    """The wall clock of the nodes that are started within `applied()`. It is `seconds` ahead, and has its state in `path`."""

    def __init__(self, path: pathlib.Path, seconds: int) -> None:
        self._path, self._library = path, path.with_name("clock.so")
        if not self._library.exists():
            source = harness.ROOT / "tools/lib/partitions/clock.c"
            compiler = next(filter(shutil.which, shims.COMPILERS))
            subprocess.run([compiler, "-shared", "-fPIC", "-o", self._library, source, "-ldl"], check=True)
        path.write_bytes(bytes(16))
        self.set(seconds)

    def set(self, seconds: int) -> None:
        with self._path.open("r+b") as file:
            file.write(struct.pack("=q", seconds * 10**9))

    def applied(self) -> contextlib.AbstractContextManager[object]:
        return mock.patch.dict(os.environ, LD_PRELOAD=str(self._library), CLOCK_FILE=str(self._path))
