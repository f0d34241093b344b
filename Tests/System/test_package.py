#!/usr/bin/env python3
"""The packages of tools/release, on a Debian 12 that has never heard of Swift: installed, started, used, upgraded and
removed.
"""
import contextlib
import hashlib
import os
import re
import signal
import socket
import subprocess

import containers
from harness import MARTLET, ROOT, RawClient, Suite, admin, end_process, wait_until

PLAIN_PORT, ADMIN_PORT = 6379, 7080

suite = Suite("package")


class Machine:
    """A folder with all that a Debian has, and a network of its own."""

    def __init__(self, root, packages):
        self.root = root
        self.packages = packages
        self.unit = (ROOT / "deploy/systemd/martlet.service").read_text()

    def run(self, *words, **options):
        return containers.run("chroot", self.root, *words, **options)

    def install(self):
        return self.run("dpkg", "--install", f"/{self.packages['deb'].name}").stdout

    def setting(self, name):
        """What a line of the unit says."""
        return re.search(rf"^{name}=(.*)$", self.unit, re.MULTILINE)[1]

    @contextlib.contextmanager
    def service(self, is_told=True):
        """Runs what the unit says, as the user that it names. Once it is told what it is, it becomes ready."""
        user = self.setting("User")
        data = self.root / "var/lib" / self.setting("StateDirectory")
        if not data.exists():
            self.run("install", "-d", "-o", user, "-g", user, "-m", self.setting("StateDirectoryMode"),
                     f"/var/lib/{data.name}")
            # As on a disk of its own.
            self.run("install", "-d", "-m", "700", f"/var/lib/{data.name}/lost+found")
        assert self.setting("Type") == "notify"
        place = self.root / "run/notify"
        place.unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices, open(self.root / "tmp/log", "w+") as log:
            notices.bind(str(place))
            place.chmod(0o777)
            notices.settimeout(30)
            process = subprocess.Popen(
                ["chroot", f"--userspec={user}:{self.setting('Group')}", self.root, *self.setting("ExecStart").split()],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=dict(os.environ, NOTIFY_SOCKET="/run/notify"))
            try:
                try:
                    assert notices.recv(100) == b"READY=1"
                except TimeoutError:
                    log.seek(0)
                    raise AssertionError(f"the service doesn't say that it is ready: {log.read()}") from None
                if is_told:
                    wait_until(self.is_ready, 30, "every shard has a leader")
                yield process
            finally:
                end_process(process)

    def is_ready(self):
        return self.run("martlet", "health", check=False).returncode == 0


@suite.test
def has_checksums(machine):
    """a release is the two packages and their checksums"""
    packages = [machine.packages["deb"], machine.packages["gz"]]
    sums = packages[0].with_name("SHA256SUMS")
    assert set(sums.parent.iterdir()) == {*packages, sums}
    assert sums.read_text().splitlines() == [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}" for file in packages]


@suite.test
def installs(machine):
    """the .deb is installed, needs no other package than libssl3, and starts nothing"""
    text = machine.install()
    assert "/etc/martlet/martlet.toml" in text, text
    assert machine.run("martlet", "--version").stdout.split()[0] in machine.packages["deb"].name
    assert not machine.is_ready()
    libraries = machine.run("ldd", "/usr/bin/martlet").stdout
    assert "not found" not in libraries and "swift" not in libraries and "libssl.so" in libraries, libraries
    assert "vote-not-persisted" in machine.run("martlet", "simulate", "--list-bugs").stdout


@suite.test
def waits(machine):
    """the service founds nothing before the settings say that it stands alone"""
    with machine.service(is_told=False):
        wait_until(lambda: "cluster.standalone = true" in machine.run("martlet", "health", check=False).stderr, 30,
                   "the service says what it waits for")
    settings = machine.root / "etc/martlet/martlet.toml"
    text = settings.read_text()
    assert text.count("\n#standalone = true\n") == 1, text
    settings.write_text(text.replace("#standalone", "standalone"))


@suite.test
def serves(machine):
    """the service answers clients, keeps what they write, and ends as asked"""
    with machine.service() as process:
        with RawClient("127.0.0.1", PLAIN_PORT) as client:
            assert client.run("SET", "key", "value") == b"+OK\r\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait(30) == 0
    with machine.service(), RawClient("127.0.0.1", PLAIN_PORT) as client:
        assert client.run("GET", "key") == b"$5\r\nvalue\r\n"
        wait_until(lambda: b"\nmartlet_disk_free_bytes " in admin({"admin_port": ADMIN_PORT}, "/metrics")[1], 30,
                   "the disk is measured, but for the folder that only root may read")


@suite.test
def backs_up(machine):
    """the command of the backup timer takes and records a backup"""
    units = machine.root / "lib/systemd/system"
    assert (units / "martlet-backup.timer").exists()
    unit = dict(re.findall(r"(?m)^(\w+)=(.*)$", (units / "martlet-backup.service").read_text()))
    machine.run("install", "-d", "-o", unit["User"], f"/var/lib/{unit['StateDirectory']}")
    with machine.service():
        done = containers.run("chroot", f"--userspec={unit['User']}:{unit['Group']}", machine.root,
                              "env", *unit["Environment"].split(), "sh", "-c", unit["ExecStart"])
        assert "recorded the backup" in done.stdout, done


@suite.test
def checks_as_the_service_user(machine):
    """serve --check as root warns of a secret that the service user can't read"""
    secret = machine.root / "tmp/password"
    secret.write_text("0123456789abcdef")
    for mode, warns in (0o600, True), (0o644, False):
        secret.chmod(mode)
        text = machine.run("martlet", "serve", "--check", "--config", "/etc/martlet/martlet.toml", "--security.password", "file:/tmp/password").stderr
        assert ("would not start as the user martlet" in text) == warns, text


@suite.test
def upgrades(machine):
    """an upgrade keeps the settings and the data"""
    settings = machine.root / "etc/martlet/martlet.toml"
    settings.write_text(settings.read_text() + "\n[log]\nformat = \"json\"\n")
    machine.install()
    assert "json" in settings.read_text()
    with machine.service(), RawClient("127.0.0.1", PLAIN_PORT) as client:
        assert client.run("GET", "key") == b"$5\r\nvalue\r\n"


@suite.test
def removes(machine):
    """the package is removed without a trace, but for the data"""
    machine.run("dpkg", "--remove", "martlet")
    assert (machine.root / "etc/martlet/martlet.toml").exists()
    text = machine.run("dpkg", "--purge", "martlet").stdout
    assert "/var/lib/martlet" in text, text
    left = machine.run("find", "/usr", "/etc", "/lib/", "-iname", "*martlet*").stdout
    assert not left, left
    assert any((machine.root / "var/lib/martlet").iterdir())


@suite.test
def runs_from_archive(machine):
    """the program of the .tar.gz runs where it was unpacked"""
    containers.run("tar", "-xf", machine.packages["gz"], "-C", machine.root / "opt")
    program = next((machine.root / "opt").glob("martlet-*/bin/martlet")).relative_to(machine.root)
    assert machine.run(f"/{program}", "--version").stdout.split()[0] in machine.packages["gz"].name
    assert not re.search("libssl|libcrypto", machine.run("ldd", f"/{program}").stdout)


@suite.test
def has_all_subcommands(machine):
    """the packaged program has every subcommand, and simulates a seed like the release build"""
    program = next((machine.root / "opt").glob("martlet-*/bin/martlet")).relative_to(machine.root)
    for words in (["--help"], ["simulate", "--seeds", "1..1", "--digests"]):
        assert machine.run(f"/{program}", *words).stdout == containers.run(MARTLET, *words).stdout


@suite.test
def is_documented(machine):
    """the manual has every command, and the shells complete them"""
    folders = machine.root / "opt"
    manual = containers.run("zcat", next(folders.glob("*/share/man/man1/martlet.1.gz"))).stdout
    for words in ("serve", "local start", "cluster replace", "health"):
        assert f".SS martlet {words}\n" in manual, words
    for place in ("bash-completion/completions/martlet", "zsh/vendor-completions/_martlet",
                  "fish/vendor_completions.d/martlet.fish"):
        assert "replace" in next(folders.glob(f"*/share/{place}")).read_text(), place


@suite.test
def documents_the_testkit(machine):
    """the manual and the completions have the options of simulate and workload"""
    share = next((machine.root / "opt").glob("martlet-*/share"))
    manual = containers.run("zcat", share / "man/man1/martlet.1.gz").stdout
    bash = share / "bash-completion/completions/martlet"
    zsh, fish = ((share / place).read_text() for place in ("zsh/vendor-completions/_martlet", "fish/vendor_completions.d/martlet.fish"))
    for command, option in ("simulate", "seeds"), ("workload", "kinds"):
        assert f"\n.B \\-\\-{option} " in manual.split(f".SS martlet {command}\n")[1].split("\n.SS ")[0], command
        typed = f"--{option[:-1]}"
        offered = containers.run("bash", "-c", f'. "$0"; COMP_WORDS=(martlet {command} {typed}); COMP_CWORD=2; '
                                 f'_martlet martlet {typed} {command}; echo "${{COMPREPLY[@]}}"', bash).stdout
        assert offered.split() == [f"--{option}"], offered
        assert f"'--{option}[" in zsh.split(f"\n_martlet_{command}() ")[1].split("\n}\n")[0], command
        assert f"-l '{option}'" in fish and re.search(rf"case '{command}'\n.*'{option}='", fish), command


@suite.test
def carries_notice(machine):
    """both packages carry NOTICE, which names every Swift package and static library of the build"""
    notice = (ROOT / "NOTICE").read_text()
    containers.run("dpkg-deb", "--extract", machine.packages["deb"], machine.root / "tmp/deb")
    for prefix in (machine.root / "tmp/deb/usr", next((machine.root / "opt").glob("martlet-*"))):
        assert (prefix / "share/doc/martlet/NOTICE").read_text() == notice, prefix
    names = [folder.name for folder in (ROOT / ".build/checkouts").iterdir()]
    names += re.findall(r"(lib[a-z0-9.-]+)\.a\b", (ROOT / "tools/package").read_text())
    missing = [name for name in names if name not in notice]
    assert names and not missing, missing


@suite.test
def carries_the_manual(machine):
    """both packages carry every page that their settings files refer to"""
    pages = re.findall(r"docs/[\w/-]+\.md", (ROOT / "deploy/martlet.toml").read_text() + (ROOT / "cluster.example.toml").read_text())
    for prefix in (machine.root / "tmp/deb/usr", next((machine.root / "opt").glob("martlet-*"))):
        missing = [page for page in pages if not (prefix / "share/doc/martlet" / page).is_file()]
        assert pages and not missing, (prefix, missing)


@suite.test
def carries_what_the_manual_links_to(machine):
    """both packages carry the alerts, the dashboard and the other files of deploy/ where the manual's links lead"""
    for prefix in (machine.root / "tmp/deb/usr", next((machine.root / "opt").glob("martlet-*"))):
        links = [page.parent / link for page in (prefix / "share/doc/martlet").rglob("*.md")
                 for link in re.findall(r"\]\(((?:\.\./)*deploy/[^)#]*)", page.read_text())]
        missing = [link for link in links if not link.exists()]
        assert links and not missing, missing


def main():
    reason = containers.obstacle("mmdebstrap", "dpkg-shlibdeps", "chroot", "ip")
    if reason:
        suite.skip_all(reason)
    debian = containers.debian()
    containers.isolate()
    with containers.memory() as path:
        out, root = path / "out", path / "root"
        containers.run(ROOT / "tools/release", "--trial", "--no-build", "--out", out)
        root.mkdir()
        containers.run("tar", "-xf", debian, "-C", root)
        packages = {file.suffix[1:]: file for file in out.iterdir()}
        (root / packages["deb"].name).write_bytes(packages["deb"].read_bytes())
        containers.run("mount", "-t", "proc", "proc", root / "proc")
        suite.check_all(Machine(root, packages))
    suite.end()


if __name__ == "__main__":
    main()
