"""Containers of Martlet's image, by podman and runc, in a network of their own; and the Debian that they begin with."""
import contextlib
import ctypes
import fcntl
import itertools
import os
import re
import shutil
import socket
import subprocess

from harness import ROOT, folder, wait_until

# What Debian's own slim image leaves out.
EXCLUDED = ["/usr/share/doc/*", "/usr/share/man/*", "/usr/share/locale/*", "/usr/share/info/*"]
CLONE_NEWNS, CLONE_NEWNET = 0x00020000, 0x40000000
# Works with either version of cgroups, without systemd, and where limits can't be raised.
CONFIGURATION = """\
[containers]
default_ulimits = ["nofile=20000:20000", "nproc=16384:16384"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
"""


def obstacle(*tools):
    """Why a test with these tools can't run here; None when it can."""
    if os.geteuid() != 0:
        return "root is needed"
    missing = [tool for tool in tools if not shutil.which(tool)]
    if missing:
        return f"not installed: {', '.join(missing)}; run tools/setup --extended"
    # Root of a container may not have this right.
    if run("unshare", "--mount", "--net", "true", check=False).returncode != 0:
        return "not allowed: a network and mounts of its own (unshare)"
    return None


def run(*words, check=True, timeout=600, **options):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=timeout, **options)
    assert not check or done.returncode == 0, f"{words}: status {done.returncode}: {done.stderr}{done.stdout}"
    return done


def debian():
    """A tar file of Debian 12 with as little as there can be, and libssl3. It is made once, and kept.

    The first time downloads it, so call this before `isolate`.
    """
    kept = ROOT / ".build-debian"
    kept.mkdir(exist_ok=True)
    archive = kept / "bookworm-ssl.tar"
    with open(kept / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not archive.exists():
            new = kept / "new.tar"
            # mmdebstrap ignores this machine's apt settings, which may accept the expired indexes of a caching mirror.
            inherited = run("apt-config", "dump", "Acquire::Check-Valid-Until").stdout.splitlines()
            run("mmdebstrap", "--quiet", "--variant=minbase", "--include=libssl3", *(f"--aptopt={line}" for line in inherited),
                *(f"--dpkgopt=path-exclude={path}" for path in EXCLUDED), "bookworm", new, timeout=600)
            new.rename(archive)
    return archive


def isolate_mounts(further_flags=0):
    """Gives this process, and all that it starts from now on, mounts that nobody else sees."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | further_flags) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    run("mount", "--make-rprivate", "/")


def isolate():
    """The same for the network too."""
    isolate_mounts(CLONE_NEWNET)
    run("ip", "link", "set", "lo", "up")


@contextlib.contextmanager
def in_memory(path):
    """Has a folder in memory for a time. What was in it is gone at once, with all that is mounted there."""
    run("mount", "-t", "tmpfs", "-o", "size=4g", "tmpfs", path)
    try:
        yield path
    finally:
        run("umount", "--lazy", "--recursive", path)


@contextlib.contextmanager
def memory():
    """A folder in memory, for thousands of small files."""
    with folder() as path, in_memory(path):
        yield path


class Podman:
    """Containers that nobody else sees: images, networks and all are in one folder."""

    def __init__(self, path):
        (path / "containers.conf").write_text(CONFIGURATION)
        self.environment = dict(os.environ, CONTAINERS_CONF=str(path / "containers.conf"))
        self.options = ["--root", path / "images", "--runroot", path / "run", "--network-config-dir", path / "networks",
                        "--tmpdir", path / "tmp"]

    def __call__(self, *words, **options):
        return run("podman", *self.options, *words, env=self.environment, **options).stdout.strip()


@contextlib.contextmanager
def podman():
    """Moves this process into a network without any way out, and gives containers there."""
    isolate()
    with memory() as path:
        made = Podman(path)
        try:
            yield made
        finally:
            made("rm", "--all", "--force", "--time", "0", check=False)


def import_debian(made, debian):
    made("import", "--quiet", "--change", "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
         debian, "docker.io/library/debian:bookworm-slim")


def build_image(made, program, path):
    """Builds the last stage of deploy/Containerfile with a program that is there already."""
    text = (ROOT / "deploy/Containerfile").read_text()
    stages = text.split("\nFROM ")
    assert "--from=build /program/martlet" in stages[-1], "the last stage takes the program from the first one"
    context = path / "context"
    shutil.copytree(program.parent, context / "program")
    shutil.copytree(ROOT / "deploy", context / "deploy")
    run("clang", "-O2", "-o", context / "program/claim-data", ROOT / "deploy/claim-data.c")
    # There is no network here, so this machine's redis-cli stands in for the packages.
    client = shutil.which("redis-cli")
    (context / "lib").mkdir()
    shutil.copy(client, context)
    for library in re.findall(r"=> (\S+/lib(?:jemalloc|lzf|atomic)\S+)", run("ldd", client).stdout):
        shutil.copy(library, context / "lib")
    stage, count = re.subn(r"RUN apt-get .* redis-tools .*?/lists/\*", "COPY redis-cli /usr/bin/\nCOPY lib /usr/lib/", stages[-1], flags=re.DOTALL)
    assert count == 1, "the last stage installs redis-tools"
    (context / "Containerfile").write_text("FROM " + stage.replace("--from=build ", ""))
    made("build", "--quiet", "--format", "docker", "--tag", "martlet", context)


def whole_image(path):
    """Builds deploy/Containerfile from its first stage on, which takes minutes, among the images of this machine.

    Returns a file with the image; None if the images that it begins with can't be had.
    """
    configuration = path / "containers.conf"
    configuration.write_text(CONFIGURATION)
    environment = dict(os.environ, CONTAINERS_CONF=str(configuration))
    text = (ROOT / "deploy/Containerfile").read_text()
    for first in re.findall(r"^FROM (\S+)", text, re.MULTILINE):
        if run("podman", "image", "exists", first, env=environment, check=False).returncode != 0 \
                and run("podman", "pull", first, env=environment, check=False, timeout=1200).returncode != 0:
            print(f"       not built from the first stage on: there is no {first}")
            return None
    run("podman", "build", "--format", "docker", "--network", "host", "--file", "deploy/Containerfile", "--tag", "martlet",
        ROOT, env=environment, timeout=3600, cwd=ROOT)
    run("podman", "save", "--output", path / "image.tar", "localhost/martlet", env=environment, timeout=600)
    return path / "image.tar"


class Names:
    """Names of containers, as a name server would tell them: in a file of hosts, and to this process.

    `service` is the name of all of them: each time it is looked up, another one comes first.
    """

    def __init__(self, file, service):
        self.file = file
        self.addresses = {}
        self.served = set()
        file.write_text("127.0.0.1 localhost\n")
        look_up = socket.getaddrinfo
        turns = itertools.count()

        def find(host, *rest, **options):
            if host == service:
                found = sorted(self.addresses[name] for name in self.served)
                turn = next(turns) % len(found)
                found = found[turn:] + found[:turn]
            else:
                found = [self.addresses.get(host, host)]
            return [entry for address in found for entry in look_up(address, *rest, **options)]
        socket.getaddrinfo = find

    def remove(self, name):
        """Sends no new clients of the service there."""
        self.served.remove(name)

    def set(self, name, address):
        self.addresses[name] = address
        self.served.add(name)
        # The same file, which the containers have mounted.
        with open(self.file, "r+") as file:
            file.write("127.0.0.1 localhost\n")
            file.writelines(f"{address} {name}\n" for name, address in self.addresses.items())
            file.truncate()


def wait_ready(made, name, seconds=60):
    """Until the server in a container can serve its shards, as compose.yaml asks."""
    last = []

    def is_ready():
        done = run("podman", *made.options, "exec", name, "martlet", "health", env=made.environment, check=False)
        last[:] = [done.stdout + done.stderr]
        return done.returncode == 0
    wait_until(is_ready, seconds, lambda: f"{name} is ready: {last[0]}{made('logs', '--tail', 10, name)}")


# tools/test downloads the image during the build. If it can't be made here, the tests that need it report the skip.
if __name__ == "__main__":
    print(obstacle("mmdebstrap") or debian())
