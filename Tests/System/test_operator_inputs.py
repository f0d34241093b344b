"""What operators give a node: secret files, paths, units, certificates, users and networks."""
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import textwrap
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import harness
import shims
from certificates import Authority, openssl
from harness import RawClient, wait_until

OK = b"+OK\r\n"
SECRET = "0123456789abcdef0123"
COMMENT = "# Generated file, do not edit"


def martlet(*words: str, **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([harness.MARTLET, *words], capture_output=True, text=True, timeout=120, env=os.environ | variables)


def warnings_of_check(*flags: str, **variables: str) -> str:
    done = martlet("serve", "--check", *flags, **variables)
    assert done.returncode == 0, done.stderr
    return done.stderr


class Node:
    """A `martlet serve` in the working directory."""

    def __init__(self, base: int, flags: tuple[str, ...], variables: dict[str, str]) -> None:
        self.base, self.log = base, Path(f"{base}.log")
        ports = {"cluster": base, "plain": base + 40, "admin": base + 80, "peer": base + 10000}
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [harness.MARTLET, "serve", f"--node.data-dir=data-{base}", "--journal.segment-size=1mb", "--cluster.shards=1",
                 *(f"--listen.{name}=127.0.0.1:{port}" for name, port in ports.items()), *flags],
                stdout=log, stderr=log, env=os.environ | variables)

    def get(self, path: str) -> tuple[int, bytes]:
        assert self.process.poll() is None, self.log.read_text()
        return harness.admin({"admin_port": self.base + 80}, path)

    def ready(self) -> "Node":
        wait_until(lambda: self.get("/readyz")[0] == 200, 15, self.log.read_text)
        return self

    def connect(self) -> RawClient:
        return RawClient("127.0.0.1", self.base + 40, 60)

    def status(self) -> str:
        return martlet("cluster", "status", f"--connect=127.0.0.1:{self.base + 80}").stdout

    def wait_for_warnings(self, text: str, count: int) -> None:
        wait_until(lambda: sum(text in line for line in json.loads(self.get("/topology")[1])["warnings"]) == count, 10, self.status)


Serve = Callable[..., Node]


@pytest.fixture(autouse=True)
def working_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(harness, "MARTLET", harness.MARTLET.resolve())
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def serve() -> Iterator[Serve]:
    nodes: list[Node] = []

    def start(*flags: str, base: int = 0, **variables: str) -> Node:
        nodes.append(Node(base or harness.free_base_port(), flags, variables))
        return nodes[-1]

    yield start
    for node in nodes:
        node.process.kill()
        node.process.wait()


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory) -> str:
    """shims/network.c, for LD_PRELOAD."""
    library = tmp_path_factory.mktemp("shim") / "network.so"
    compiler = next(name for name in shims.COMPILERS if shutil.which(name))
    subprocess.run([compiler, "-shared", "-fPIC", "-o", library, shims.SOURCE.with_name("network.c")], check=True)
    return str(library)


@pytest.fixture
def ipv6() -> None:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError as error:
        pytest.skip(f"no IPv6 loopback address: {error}")


@pytest.mark.parametrize("key", ["cluster.secret", "security.password"])
def test_check_warns_of_unintended_secrets_without_printing_them(key: str) -> None:
    for line in (COMMENT, "\ufeff" + COMMENT, "\n  " + COMMENT, "-----BEGIN PRIVATE KEY-----", " " * 20):
        Path("a-file-with-a-long-name").write_text(f"{line}\n{SECRET}\n")
        text = warnings_of_check(f"--{key}=file:a-file-with-a-long-name")
        assert f"{key}: the first line" in text and line[-16:] not in text and SECRET not in text
    for value in ("a-file-with-a-long-name", "/run/secrets/missing", "./missing/secret.txt", "FILE:/missing/secret", "${CLUSTER_SECRET}"):
        text = warnings_of_check(f"--{key}={value}")
        assert f"{key}: the value looks like" in text and value not in text
        assert warnings_of_check(f"--{key}={value}", f"--{key}={SECRET}") == ""
    for value in ("/k3Jx9/Qw2+ZrT7uVb1A==", "#k3Jx9Qw2ZrT7uVb1A"):
        Path("secret").write_text(value + "\n")
        assert warnings_of_check(f"--{key}={value}") == warnings_of_check(f"--{key}=file:secret") == ""


@pytest.mark.parametrize("key", ["cluster.secret", "security.password", "proxy.secret"])
def test_only_a_new_cluster_refuses_a_path_as_a_secret(serve: Serve, key: str) -> None:
    mistake = f"--{key}=/run/secrets/missing"
    refused = serve(mistake)
    assert refused.process.wait(30) == 78 and "A new cluster refuses it" in refused.log.read_text()
    waiting = serve(mistake, "--cluster.bootstrap=manual", base=refused.base)
    wait_until(lambda: waiting.get("/livez")[0] == 200, 15, waiting.log.read_text)
    assert "A new cluster refuses it" in martlet("cluster", "init", "--timeout=1", f"--connect=127.0.0.1:{waiting.base + 80}").stderr
    harness.end_process(waiting.process)
    harness.end_process(serve(base=refused.base).ready().process)
    serve(mistake, base=refused.base).ready()


def test_a_short_password_may_also_name_a_file(serve: Serve) -> None:
    Path("redis").mkdir()
    serve("--security.password=redis").ready()


def test_file_variables_and_keys_point_to_the_file_prefix() -> None:
    assert "MARTLET_SECURITY_PASSWORD=file:PATH" in martlet("serve", "--check", MARTLET_SECURITY_PASSWORD_FILE="p").stderr
    assert 'cluster.secret="file:PATH"' in martlet("serve", "--check", "--cluster.secret-file=p").stderr


def test_a_comment_stays_the_key_is_reported_and_can_be_rotated_out(serve: Serve) -> None:
    base = harness.free_base_port()
    flags = [f"--cluster.seeds=127.0.0.1:{base + 10000},127.0.0.1:{base + 10001}", "--cluster.replicas=2", "--cluster.bootstrap=auto"]
    files = [Path("a"), Path("b")]
    for file in files:
        file.write_text(f"{COMMENT}\n")
    nodes = [serve(*flags, f"--cluster.secret=file:{file}", base=base + number) for number, file in enumerate(files)]
    nodes[0].ready().wait_for_warnings("looks like a comment", 2)
    for text in (nodes[0].log.read_text(), nodes[0].status()):
        assert "looks like a comment" in text and COMMENT not in text

    def write(number: int, *lines: str) -> None:
        count = nodes[number].log.read_text().count(" is used, and ")
        files[number].write_text("\n".join(lines))
        nodes[number].process.send_signal(signal.SIGHUP)
        wait_until(lambda: nodes[number].log.read_text().count(" is used, and ") > count, 10, nodes[number].log.read_text)

    for lines, warning, count in (((COMMENT, SECRET), "looks like", 2), ((SECRET, COMMENT), "still accepted", 2), ((SECRET,), "cluster.secret", 0)):
        for number in (0, 1):
            write(number, *lines)
        nodes[0].wait_for_warnings(warning, count)
    assert not any("none of this node's current secrets" in node.ready().log.read_text() for node in nodes)


def test_tools_read_a_password_file_like_the_node(serve: Serve) -> None:
    Path("password").write_text("\ufeff\r\n\r\nswordfish\r\n")
    node = serve("--security.password=file:password").ready()
    done = martlet("backup", "--out=backup", f"--connect=127.0.0.1:{node.base}", "--password-file=password")
    assert done.returncode == 0, done.stderr


def test_sighup_names_the_changes_that_it_does_not_apply(serve: Serve) -> None:
    Path("password").write_text("swordfish-1")
    Path("node.toml").write_text("")
    node = serve("--config", "node.toml", "--security.password=file:password").ready()
    Path("password").write_text("swordfish-2")
    Path("node.toml").write_text("log.level = 'debug'")
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: re.findall(r"(\S+) has changed, but", node.log.read_text()) == ["security.password", "log.level"], 10, node.log.read_text)
    assert "swordfish" not in node.log.read_text()


def test_a_tilde_is_expanded_unless_the_literal_path_exists(serve: Serve, tmp_path: Path) -> None:
    home = tmp_path / "home"
    node = serve("--node.data-dir=~/data", HOME=str(home)).ready()
    with node.connect() as client:
        assert client.run("SET", "a", "1") == OK
    harness.end_process(node.process)
    assert not Path("~").exists()
    home.rename("~")
    node = serve("--node.data-dir=~/data", base=node.base, HOME=str(home)).ready()
    with node.connect() as client:
        assert client.run("GET", "a") == b"$1\r\n1\r\n"
    assert "~/data is used literally" in node.log.read_text()


def test_check_warns_of_paths_that_cannot_be_written() -> None:
    Path("file").touch()
    for key, path in (("log.file", "missing/log"), ("log.file", "."), ("node.data-dir", "file"), ("node.data-dir", "file/data")):
        assert f"{key}: {path} can't be written" in warnings_of_check(f"--{key}={path}")
    assert warnings_of_check("--log.file=log", "--node.data-dir=new/data/") == ""
    assert os.listdir() == ["file"]


def test_errors_list_the_units() -> None:
    for size, duration in (("512Mi", "1w"), ("1.5gb", "1h30m")):
        text = martlet("serve", "--check", f"--limits.max-memory={size}", f"--cluster.replace-after={duration}").stderr
        assert "kb, mb, gb" in text and "ms, s, m, h or d" in text


def test_seeds_may_have_spaces_around_commas() -> None:
    assert warnings_of_check(f"--cluster.secret={SECRET}", MARTLET_CLUSTER_SEEDS="a:1, b:1 ,\nc:1\n") == ""


def test_a_key_password_file_may_start_with_a_byte_order_mark(tmp_path: Path) -> None:
    flags = [f"--{setting}" for setting in Authority(tmp_path / "ca").settings()]
    Path("pass").write_text("\ufeffswordfish\n")
    for source in ("file:pass", "pass:swordfish"):
        openssl("pkey", "-in", "ca/server.key", "-out", "locked.key", "-aes256", "-passout", source)
        assert warnings_of_check(*flags, "--tls.key-file=locked.key", "--tls.key-file-pass=file:pass") == ""


def test_an_expired_extra_certificate_does_not_block_renewal(serve: Serve, tmp_path: Path) -> None:
    authority = Authority(tmp_path / "ca")
    expired, _ = authority.issue("expired", days=0)
    issued = time.time()
    flags = [f"--{setting}" for setting in authority.settings("allowed")]
    node = serve(*flags).ready()
    wait_until(lambda: time.time() > issued + 1, 2, "the certificate expires")
    renewed, _ = authority.issue("renewed")
    renewed.write_text(renewed.read_text() + expired.read_text())
    authority.install("renewed")
    assert "certificate 2 of the chain has expired" in warnings_of_check(*flags)
    node.wait_for_warnings("certificate 2 of the chain has expired", 1)
    assert "the TLS certificate of node" not in node.status()
    with authority.connect(node.base + 40) as client:
        assert "renewed" in str(client.socket.getpeercert()["subject"])


def test_alldbs_is_accepted_and_database_restrictions_are_refused(serve: Serve) -> None:
    with serve().ready().connect() as client:
        assert client.run("ACL", "SETUSER", "a", "on", "~*", "ALLDBS", "+get", "(~x alldbs +set)") == OK
        assert client.run("ACL", "SETUSER", "b", "on", "~*", "+get", "(~x +set)") == OK
        assert client.run("ACL", "GETUSER", "a") == client.run("ACL", "GETUSER", "b")
        # ACL LIST shows the stored rules, which earlier releases must be able to read.
        assert b"alldbs" not in client.run("ACL", "LIST").lower()
        for rule in ("db=0,1", "resetdbs", "(db=2)"):
            assert b"databases is not supported" in client.run("ACL", "SETUSER", "a", rule)


def test_the_documented_user_migration_reports_failures(serve: Serve) -> None:
    node = serve().ready()
    blocks = (harness.ROOT / "docs/security.md").read_text().split("\n\n")
    recipe = textwrap.dedent(next(block for block in blocks if "old.example.org" in block))
    with harness.redis_server() as (port, _), RawClient("127.0.0.1", port) as source, node.connect() as target:
        recipe = recipe.replace("old.example.org", f"127.0.0.1 -p {port}").replace("a.example.org", f"127.0.0.1 -p {node.base + 40}")

        def migrate() -> subprocess.CompletedProcess[str]:
            return subprocess.run(["sh", "-c", recipe], capture_output=True, text=True, timeout=120)

        assert source.run("ACL", "SETUSER", "shop", "on", ">word", "~*", "+get", "(~x +set)") == OK
        assert migrate().returncode == 0 and b"shop" in target.run("ACL", "USERS")
        assert source.run("ACL", "SETUSER", "oversized", "~" + "x" * 40_000) == OK
        done = migrate()
        assert done.returncode != 0 and "oversized" in done.stderr
        assert source.run("ACL", "DELUSER", "oversized") == b":1\r\n"
        assert source.run("CONFIG", "SET", "requirepass", "word") == OK
        assert migrate().returncode != 0


def test_status_escapes_keys_and_groups(serve: Serve) -> None:
    node, key = serve().ready(), "größe\r\n\x1b[2J"
    with node.connect() as client:
        assert client.run("XGROUP", "CREATE", key, "team\x9b\u202e", "0", "MKSTREAM") == OK
        client.run("XADD", key, "*", "f", "v")
    text = wait_until(lambda: "team" in (shown := node.status()) and shown, 10, node.status)
    assert r"größe\x0d\x0a\x1b[2J" in text and r"team\xc2\x9b\xe2\x80\xae" in text


def test_error_codes_of_scripts_cannot_break_metrics_or_info(serve: Serve) -> None:
    node = serve().ready()
    with node.connect() as client:
        for code in ("a:b", "a#b", 'c"\u0301', "d\r\ne"):
            assert client.run("EVAL", "return {err = ARGV[1] .. ' text'}", 0, code).startswith(b"-")
        page, info = node.get("/metrics")[1].decode(), client.run("INFO", "errorstats").decode()
    assert 'code="c\\"\u0301"' in page and "\r\n" not in page
    assert "errorstat_a_b:count=2" in info
    assert all(re.fullmatch(r"errorstat_[^:]+:count=\d+", line) for line in info.strip().split("\r\n")[2:]), info


def test_keepalive_follows_the_parameter(serve: Serve, network: str) -> None:
    node = serve(LD_PRELOAD=network).ready()

    def options() -> str:
        with node.connect() as client:
            client.run("PING")
            return re.findall(rf"keepalive {client.socket.getsockname()[1]} (.*)", node.log.read_text())[-1]

    assert options() == "1 60 100 3"
    with node.connect() as admin:
        for seconds, expected in ((30, "1 30 10 3"), (1, "1 1 1 3"), (2**31 - 1, "1 60 32767 3"), (0, "0 ")):
            assert admin.run("CONFIG", "SET", "tcp-keepalive", seconds) == OK
            assert options().startswith(expected)


@pytest.mark.usefixtures("ipv6")
@pytest.mark.parametrize("hosts", [("::1", "::1"), ("::", "::1")])
def test_ipv6_listeners_form_a_cluster_by_dual_stack_names(serve: Serve, network: str, hosts: tuple[str, str]) -> None:
    base = harness.free_base_port()
    seeds = [f"dual.test:{base + 10000 + number}" for number in (0, 1)]
    nodes = [serve(f"--listen.peer=[{host}]:{base + 10000 + number}", f"--advertise.peer={seeds[number]}", "--cluster.replicas=2",
                   f"--cluster.seeds={','.join(seeds)}", "--cluster.bootstrap=auto", f"--cluster.secret={SECRET}", base=base + number, LD_PRELOAD=network)
             for number, host in enumerate(hosts)]
    for node in nodes:
        assert len(json.loads(node.ready().get("/topology")[1])["nodes"]) == 2


def test_the_ipv6_wildcard_works_on_a_kernel_without_ipv6(serve: Serve, network: str) -> None:
    base = harness.free_base_port()
    node = serve(f"--listen.peer=[::]:{base + 10000}", f"--listen.plain=[::]:{base + 40}", "--advertise.host=127.0.0.1",
                 f"--security.password={SECRET}", base=base, LD_PRELOAD=network, WITHOUT_IPV6="1")
    with node.ready().connect() as client:
        assert client.run("AUTH", SECRET) == OK
