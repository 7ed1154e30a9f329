"""Builds the package from SKEP_BIN, installs it as the manual says, and checks the guards of a release."""

import json
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from stage import DEPLOY, Stage, eventually, free_port, run

ROOT = DEPLOY.parent
VERSIONED = ["Cargo.toml", "Cargo.lock", "protocol/sdk/python/pyproject.toml", "protocol/sdk/typescript/package.json"]


class Package(Stage):
    @classmethod
    def setUpClass(cls):
        folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        subprocess.run([DEPLOY / "package.sh", folder], umask=0o077, timeout=600, check=True)
        cls.installed = folder / "opt/skep"
        cls.link = folder / "skep"
        page = (ROOT / "node/docs/operate/running.md").read_text()
        commands = page.split("## Installing")[1].split("```")[1]
        commands = commands.replace("/opt/skep", str(cls.installed)).replace("/usr/local/bin/skep", str(cls.link))
        run("sh", "-ec", commands, cwd=folder, umask=0o022)

    def test_a_node_behind_a_link_uses_onnx_runtime_without_a_setting(self):
        http = f"127.0.0.1:{free_port()}"
        peer = f"127.0.0.1:{free_port()}"
        self.start(self.link, "serve", "--data", self.home / "data", "--http", http, "--peer", peer, cwd="/", env={})
        eventually(lambda: run("curl", "-fsS", "--noproxy", "*", f"http://{http}/readyz"))
        log = self.home / "data/log/skep.log"
        eventually(lambda: self.assertIn('"engine":"ort"', log.read_text()))
        # The fast detector takes over three times as long on ONNX Runtime.
        self.assertIn("docrisk on rten", run("curl", "-fsS", "--noproxy", "*", f"http://{http}/readyz?verbose"))

    def test_both_engines_give_the_same_evaluation(self):
        alone = self.home / "skep"
        alone.hardlink_to(self.installed / "skep")
        ort = run(self.link, "--output", "table", "model", "evaluate", env={})
        rten = run(alone, "--output", "table", "model", "evaluate", env={})
        self.assertIn(" on ort\n", ort)
        self.assertEqual(ort.replace(" on ort\n", " on rten\n"), rten)

    def test_the_library_has_no_uploader_of_telemetry(self):
        [library] = self.installed.glob("lib/libonnxruntime.so*")
        self.assertEqual(library.read_bytes().count(b"events.data.microsoft.com"), 0)

    def test_the_package_has_licences_manual_examples_and_sdks(self):
        licences = ["LICENSE-MIT", "lib/LICENSE", "lib/ThirdPartyNotices.txt", "third-party/tokio-*/LICENSE"]
        others = ["docs/tutorial.md", "examples/**/*.py", "sdk/*.whl", "sdk/*.tgz", "deploy/systemd/skep.service"]
        self.assertEqual([name for name in licences + others if not any(self.installed.glob(name))], [])

    def test_every_link_of_the_manual_leads_to_a_file_of_the_package(self):
        first_page = (self.installed / "README.txt").read_text()
        targets = [self.installed / path for path in re.findall(r"docs/\S+", first_page)]
        for page in self.installed.glob("docs/**/*.md"):
            targets += [page.parent / path for path in re.findall(r"\]\(([^):#\s]+)[)#]", page.read_text())]
        self.assertGreater(len(targets), 100)
        self.assertEqual([target for target in targets if not target.exists()], [])

    def test_the_npm_tarball_has_the_files_that_it_exports(self):
        run("tar", "-xzf", *self.installed.glob("sdk/*.tgz"), cwd=self.home)
        exports = json.loads((self.home / "package/package.json").read_text())["exports"]
        files = re.findall(r'"(\./dist/[^"]+)"', json.dumps(exports))
        self.assertTrue(files)
        self.assertEqual([name for name in files if not (self.home / "package" / name).exists()], [])

    def test_other_users_can_read_every_file(self):
        self.assertEqual(run("find", self.installed, "!", "-perm", "-o=r"), "")


class Guards(Stage):
    def test_a_runtime_with_another_checksum_is_refused(self):
        scripts = shutil.copytree(DEPLOY / "package", self.home / "scripts")
        pin = scripts / "onnxruntime.txt"
        pin.write_text(re.sub(r"sha256:\w+", "sha256:" + "0" * 64, pin.read_text()))
        with self.assertRaisesRegex(AssertionError, "DO NOT MATCH THE HASHES"):
            run(scripts / "onnxruntime.sh", self.home)
        self.assertFalse((self.home / "lib").exists())

    def test_a_tag_is_refused_while_one_file_has_the_old_version(self):
        for name in VERSIONED:
            self.set_version(name, "7.1.0")
        check = [DEPLOY / "package/versions.sh", "v7.1.0"]
        run(*check, cwd=self.home)
        for name in VERSIONED:
            self.set_version(name, "7.0.0")
            with self.assertRaisesRegex(AssertionError, f"{name} has version 7.0.0"):
                run(*check, cwd=self.home)
            self.set_version(name, "7.1.0")

    def set_version(self, name, version):
        copy = self.home / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(re.sub(r'(version = |"version": )"[^"]*"', rf'\1"{version}"', (ROOT / name).read_text()))


if __name__ == "__main__":
    unittest.main(verbosity=2)
