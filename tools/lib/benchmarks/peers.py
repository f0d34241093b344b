"""Finds the servers that Martlet is compared with, and has their persistence options."""
import os
import re
import shutil
import subprocess
from typing import NamedTuple

EVERYSEC = ("--appendonly", "yes", "--appendfsync", "everysec")
ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")


class Peer(NamedTuple):
    product: str
    version: tuple[int, ...]
    path: str

    def __str__(self) -> str:
        return f"{self.product} {'.'.join(map(str, self.version))}"


def newest(product: str, program: str) -> Peer | None:
    """The newest version anywhere on the PATH. The product's name is checked because Valkey also installs a `redis-server`."""
    found = []
    for folder in os.get_exec_path():
        if path := shutil.which(program, path=folder):
            banner = subprocess.run([path, "--version"], capture_output=True, text=True).stdout
            if match := re.match(rf"{product} \D*(\d+)\.(\d+)\.(\d+)", banner):
                found.append(Peer(product, tuple(map(int, match.groups())), path))
    return max(found, default=None)
