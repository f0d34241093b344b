"""Certificates for tests, made by `openssl`, and clients that use them."""
import pathlib
import shutil
import ssl
import subprocess

from harness import RawClient

EC = ("ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")
RSA = ("rsa:2048",)


def openssl(*words: object) -> None:
    done = subprocess.run(["openssl", *map(str, words)], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr


class Authority:
    """Signs certificates. The files have the names that Redis's tests expect: ca.crt, server.crt, client.key and so on."""

    def __init__(self, path: pathlib.Path, key: tuple[str, ...] = EC) -> None:
        path.mkdir(parents=True, exist_ok=True)
        self.path, self.key, self.file = path, key, path / "ca.crt"
        openssl("req", "-x509", "-newkey", *key, "-nodes", "-keyout", path / "ca.key", "-out", self.file, "-days", 900,
                "-subj", f"/CN={path.name}", "-addext", "keyUsage=keyCertSign")
        self.issue("server")
        self.issue("client")

    def issue(self, name: str, days: int = 90, names: str = "DNS:localhost,IP:127.0.0.1",
              key: tuple[str, ...] | None = None) -> tuple[pathlib.Path, pathlib.Path]:
        certificate, private = self.path / f"{name}.crt", self.path / f"{name}.key"
        openssl("req", "-newkey", *(key or self.key), "-nodes", "-keyout", private, "-out", self.path / "request",
                "-subj", f"/CN={name}", "-addext", f"subjectAltName={names}")
        openssl("x509", "-req", "-in", self.path / "request", "-CA", self.file, "-CAkey", self.path / "ca.key",
                "-days", days, "-copy_extensions", "copy", "-out", certificate)
        return certificate, private

    def install(self, name: str) -> None:
        """Makes it the servers' certificate."""
        for ending in ("crt", "key"):
            shutil.copy(self.path / f"{name}.{ending}", self.path / f"server.{ending}")

    def settings(self, mode: str = "required", checks_clients: bool = False) -> list[str]:
        return [f"tls.mode={mode}", f"tls.cert-file={self.path}/server.crt", f"tls.key-file={self.path}/server.key",
                *[f"tls.ca-cert-file={self.file}"] * checks_clients]

    def redis_options(self, checks_clients: bool = False) -> list[str]:
        return ["--tls-cert-file", f"{self.path}/server.crt", "--tls-key-file", f"{self.path}/server.key",
                "--tls-ca-cert-file", str(self.file), "--tls-auth-clients", "yes" if checks_clients else "no"]

    def client_options(self) -> list[str]:
        """For redis-cli and for martlet."""
        return ["--tls", "--cacert", str(self.file), "--cert", f"{self.path}/client.crt", "--key", f"{self.path}/client.key"]

    def context(self, own: "Authority | None" = None) -> ssl.SSLContext:
        """That of a client, which shows the client's certificate of `own`."""
        context = ssl.create_default_context(cafile=self.file)
        if own:
            context.load_cert_chain(own.path / "client.crt", own.path / "client.key")
        return context

    def connect(self, port: int, own: "Authority | None" = None, timeout: float = 30) -> RawClient:
        client = RawClient("127.0.0.1", port, timeout)
        client.socket = self.context(own).wrap_socket(client.socket, server_hostname="localhost")
        return client
