"""Shows a job only the packages of a fresh machine: minimal Debian, Swift's requirements, and what its own setup installs.

In a mount namespace, overlays on /usr hide the files of every other Debian package. Files of no package stay, because
they may be Swift's.

usage: fresh_machine.py LIST COMMAND...    (LIST has the paths to hide)
"""
import contextlib
import ctypes
import dataclasses
import functools
import os
import pathlib
import re
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[3]
# From https://www.swift.org/install/linux/tarball/, for Debian 12. The toolchain loads the last two, which a
# machine may have without their -dev packages.
SWIFT_REQUIREMENTS = """
    binutils-gold gcc git libcurl4-openssl-dev libedit-dev libicu-dev libncurses-dev libpython3-dev libsqlite3-dev libxml2-dev
    pkg-config tzdata uuid-dev libcurl4 libedit2
""".split()
# Not all of /usr, because the checkout may be in /usr/src or /usr/local.
OVERLAID = ["/usr/bin", "/usr/sbin", "/usr/lib", "/usr/libexec", "/usr/include", "/usr/share"]
# These would be most of the work.
LEFT_ALONE = {"/usr/share/doc", "/usr/share/locale", "/usr/share/man"}
SYSTEM_PATH = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"]
# What tools/setup --extended adds to the checkout.
EXTENDED_DIRECTORIES = [".build-venv/search", ".build-redis-suite", ".build-arm64", ".build-kubernetes", ".build-s3", ".build-actionlint"]
# With this variable set, nothing is hidden. A job gets it too, so that runs within it don't stack overlays.
OPT_OUT = "TEST_ALL_PACKAGES"
CLONE_NEWNS = 0x20000
MS_REC, MS_PRIVATE, MNT_DETACH = 0x4000, 0x40000, 2


@dataclasses.dataclass(eq=False)
class Package:
    # Its own name and the virtual packages that it provides.
    names: list[str]
    is_base: bool
    # Each dependency is a list of alternatives.
    dependencies: list[list[str]]
    paths: list[str]


def names_in(relations: str) -> list[str]:
    """The package names in a field such as `a (>= 1) | b:any, c`."""
    return re.findall(r"(?:^|[,|])\s*([^\s,|:(]+)", relations)


@functools.cache
def installed() -> list[Package]:
    fields = ["${db:Status-Status}", "${Package},${Provides}", "${Essential} ${Priority}", "${Pre-Depends},${Depends}", "${db-fsys:Files}"]
    listing = os.fsdecode(subprocess.check_output(["dpkg-query", "--show", "--showformat", "\t".join(fields) + "\f"]))
    # Packages may name a file by the links /bin, /sbin and /lib.
    listing = re.sub(r" /(?=(?:bin|sbin|lib)/)", " /usr/", listing)
    return [Package(names_in(names), rank.startswith("yes") or rank.endswith("required"),
                    [names_in(each) for each in dependencies.split(",")], [path.strip() for path in paths.splitlines()])
            for status, names, rank, dependencies, paths in (record.split("\t", 4) for record in listing.split("\f")[:-1])
            if status == "installed"]


def closure(packages: Sequence[Package], wanted: Iterable[str]) -> set[Package]:
    """The base system and the wanted packages with their dependencies. Of alternatives, the first installed one counts."""
    providers: dict[str, list[Package]] = {}
    for package in packages:
        for name in package.names:
            providers.setdefault(name, []).append(package)
    found: set[Package] = set()
    pending = [*(package for package in packages if package.is_base), *(each for name in wanted for each in providers.get(name, []))]
    while pending:
        if (package := pending.pop()) not in found:
            found.add(package)
            for alternatives in package.dependencies:
                pending += next((providers[name] for name in alternatives if name in providers), [])
    return found


def hidden_paths(wanted: Iterable[str]) -> list[str]:
    """The files that only other packages own. A directory stands for its contents if those are all hidden."""
    kept = closure(installed(), ["apt", *SWIFT_REQUIREMENTS, *wanted])
    visible = {path for package in kept for path in package.paths}
    others = {path for package in installed() if package not in kept for path in package.paths} - LEFT_ALONE

    def below(directory: str) -> tuple[list[str], bool]:
        paths, is_all = [], True
        for entry in os.scandir(directory):
            inner: list[str] = []
            is_hidden = entry.path in others and entry.path not in visible
            if entry.path in others and entry.is_dir(follow_symlinks=False):
                inner, is_emptied = below(entry.path)
                is_hidden &= is_emptied
            paths += [entry.path] if is_hidden else inner
            is_all &= is_hidden or entry.name == "__pycache__"
        return paths, is_all

    return sorted(path for directory in OVERLAID if os.path.isdir(directory) for path in below(directory)[0])


@functools.cache
def launcher(setup: tuple[str, ...], logs: pathlib.Path) -> list[str]:
    """What precedes the command of a job that has only the `setup` command to rely on. Empty without root."""
    if os.geteuid() != 0 or os.environ.get(OPT_OUT) or not shutil.which("dpkg-query"):
        return []
    wanted = subprocess.check_output([*setup, "--list"], cwd=ROOT, text=True).split()
    file = logs / ("hidden-after-" + re.sub(r"\W+", "-", " ".join(setup)) + ".txt")
    file.write_bytes(os.fsencode("\n".join(hidden_paths(wanted))))
    return [sys.executable, __file__, str(file)]


def system_call(name: str, *arguments: str | int | None) -> None:
    encoded = [os.fsencode(each) if isinstance(each, str) else each for each in arguments]
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*encoded) != 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


@contextlib.contextmanager
def detached_tmpfs() -> Iterator[str]:
    """A file system that afterwards lives on only in the overlays that use it."""
    with tempfile.TemporaryDirectory() as directory:
        system_call("mount", "tmpfs", directory, "tmpfs", 0, None)
        try:
            yield directory
        finally:
            system_call("umount2", directory, MNT_DETACH)


def hide(paths: Sequence[str]) -> None:
    system_call("unshare", CLONE_NEWNS)
    system_call("mount", None, "/", None, MS_REC | MS_PRIVATE, None)
    with detached_tmpfs() as layer:
        umask = os.umask(0o022)
        for directory in {*OVERLAID, *map(os.path.dirname, paths)}:
            os.makedirs(layer + directory, exist_ok=True)
        os.umask(umask)
        for path in paths:
            # To an overlay, the character device 0:0 is a deleted file.
            os.mknod(layer + path, stat.S_IFCHR, 0)
        for directory in filter(os.path.isdir, OVERLAID):
            system_call("mount", "overlay", directory, "overlay", 0, f"lowerdir={layer}{directory}:{directory}")
    for name in EXTENDED_DIRECTORIES:
        if (ROOT / name).is_dir():
            system_call("mount", "tmpfs", str(ROOT / name), "tmpfs", 0, None)
    swift = pathlib.Path(shutil.which("swift") or "/usr/bin/swift").parent
    os.environ["PATH"] = ":".join(each for each in os.get_exec_path() if each in SYSTEM_PATH or pathlib.Path(each) == swift)


def main(listing: str, *command: str) -> None:
    try:
        hide(os.fsdecode(pathlib.Path(listing).read_bytes()).splitlines())
    except OSError as error:
        # A container may forbid mounts. test_fresh_machine.py makes that a failure in CI.
        print(f"warning: this job may see packages that its setup doesn't install ({error})", file=sys.stderr, flush=True)
    os.environ[OPT_OUT] = "1"
    # Python ignores these, and the command would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
