"""What the tests of deployments share: processes on loopback, certificates, and containers without a runtime."""

import base64
import json
import os
import socket
import ssl
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
DEPLOY = HERE.parent.parent / "deploy"
CHART = DEPLOY / "helm/skep"
# The user of the image.
USER = 10001
WITHIN_S = 90
PORTS = iter(range(21200, 22000))


def run(*command, **options):
    """Returns the output of a command that must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=WITHIN_S, check=False, **options)
    assert done.returncode == 0, f"exit code {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout


def eventually(check):
    """Repeats a function until it raises nothing."""
    deadline = time.monotonic() + WITHIN_S
    while True:
        try:
            return check()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def free_port():
    """Reserves a port against tests in other processes, by holding its number for UDP."""
    for port in PORTS:
        with socket.socket() as probe, socket.socket(type=socket.SOCK_DGRAM) as reservation:
            try:
                reservation.bind(("127.0.0.1", port))
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            reservation.detach()
            return port
    raise RuntimeError("no free port")


def kill(process):
    process.kill()
    process.wait()


def publish(folder, files):
    """Replaces the files of a folder as the kubelet does for a Secret: behind one link, for root and the group."""
    folder.mkdir(parents=True, exist_ok=True)
    version = Path(tempfile.mkdtemp(prefix="..", dir=folder))
    version.chmod(0o755)
    for name, text in files.items():
        (version / name).write_text(text)
        (version / name).chmod(0o440)
        os.chown(version / name, 0, USER)
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    (folder / "..next").symlink_to(version.name)
    (folder / "..next").replace(folder / "..data")


class Stage(unittest.TestCase):
    """A test with a folder and processes that end with it."""

    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start(self, *command, **options):
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, **options)
        self.addCleanup(kill, process)
        return process


class Containers(Stage):
    """Runs command lines as the user of the image, with their mounts. Only addresses and ports are replaced."""

    def setUp(self):
        if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
            self.skipTest("SKIPPED: without root, the command lines of the containers are NOT run")
        super().setUp()
        os.umask(0o022)
        self.http = free_port()
        self.peer = free_port()
        self.root_key = base64.b64encode(os.urandom(32)).decode()
        self.operator_key = ""
        self.certify("ca")

    def name_hosts(self, hosts):
        etc = self.home / "root/etc"
        etc.mkdir(parents=True)
        (etc / "hosts").write_text("".join(f"{address} {name}\n" for name, address in hosts.items()))
        (etc / "nsswitch.conf").write_text("hosts: files\n")

    def volume(self, name):
        folder = self.home / "volumes" / name
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, USER, USER)
        return folder

    def inside(self, address, mounts, variables, command):
        """The command line that runs a command in a container."""
        words = [*(f"{name}={value}" for name, value in variables.items()), *command]
        for shown, used in [("0.0.0.0", address), (":7700", f":{self.http}"), (":7800", f":{self.peer}")]:
            words = [word.replace(shown, used) for word in words]
        user = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--no-new-privs"]
        environment = ["env", "-i", "PATH=/usr/local/bin:/usr/bin:/bin"]
        return [HERE / "enter", self.home / "root", *mounts, "--", *user, *environment, *words]

    def certify(self, name, *flags):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", f"{name}.key"]
        run("openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.crt", *flags, cwd=self.home)

    def issue(self, folder, names):
        names = ",".join(["IP:127.0.0.1", *(f"DNS:{name}" for name in names)])
        extensions = ["-addext", f"subjectAltName={names}", "-addext", "basicConstraints=CA:FALSE"]
        self.certify("tls", "-CA", "ca.crt", "-CAkey", "ca.key", *extensions)
        publish(folder, {name: (self.home / name).read_text() for name in ["ca.crt", "tls.crt", "tls.key"]})

    def wait_for(self, address, path):
        eventually(lambda: run("curl", "-fsS", "--noproxy", "*", f"http://{address}:{self.http}{path}"))

    def skep(self, *words):
        flags = ["--node", f"https://127.0.0.1:{self.http}", "--ca", self.home / "ca.crt"]
        return json.loads(run(os.environ["SKEP_BIN"], *flags, *words, env={"SKEP_KEY": self.operator_key}))

    def check_renewal(self, folder, names):
        self.issue(folder, names)
        renewed = (folder / "tls.crt").read_text()
        eventually(lambda: self.assertEqual(ssl.get_server_certificate(("127.0.0.1", self.http)), renewed))

    def check_backup(self):
        """Makes a backup, which must need the root key."""
        self.assertEqual(eventually(lambda: self.skep("cluster", "backup", "--wait"))["state"], "complete")
        with self.assertRaisesRegex(AssertionError, "encryption.root_key is not set"):
            self.skep("cluster", "restore", "--check", "--from", self.volume("backups"))
