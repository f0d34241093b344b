"""HAProxy in front of the plain listeners of three nodes, configured as docs/libraries.md says."""
import contextlib
import re
import subprocess

from harness import ROOT, can_bind, end_process, folder, free_base_port, wait_until


def configuration(nodes, port):
    """The example of the documentation, with the addresses of these nodes."""
    text = re.search(r"```\n(defaults\n.*?)```", (ROOT / "docs/libraries.md").read_text(), re.DOTALL)[1]
    changes = {"127.0.0.1:6379": f"127.0.0.1:{port}", " port 7081": ""}
    for name, node in zip("abc", nodes.nodes, strict=True):
        changes[f"{name}.example.org:6379"] = f"127.0.0.1:{node['plain_port']} port {node['admin_port']}"
    for old, new in changes.items():
        assert old in text, f"the example has no {old!r}"
        text = text.replace(old, new)
    return "global\n    maxconn 400\n" + text


@contextlib.contextmanager
def haproxy(nodes):
    """Yields the port that it listens on."""
    with folder() as path, open(path / "log", "wb") as log:
        port = free_base_port()
        (path / "haproxy.cfg").write_text(configuration(nodes, port))
        process = subprocess.Popen(["/usr/sbin/haproxy", "-db", "-f", str(path / "haproxy.cfg")],
                                   stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            wait_until(lambda: process.poll() is not None or not can_bind(port), 10, "HAProxy listens")
            assert process.poll() is None, (path / "log").read_text()
            yield port
        finally:
            end_process(process)
