"""Runs the services of the Compose file, as Compose resolves them, without Docker."""

import json
import os
import shutil
import subprocess
from pathlib import Path

from stage import DEPLOY, Containers, publish, run

NODES = {"node-a": "127.0.0.1", "node-b": "127.0.0.2"}


class Compose(Containers):
    def test_the_services_join_renew_and_back_up(self):
        secrets = self.home / "secrets"
        publish(secrets, {"root.key": self.root_key})
        self.issue(secrets / "tls", NODES)
        self.name_hosts(NODES)
        config = ["docker-compose", "--file", DEPLOY / "compose/compose.yaml", "config", "--format", "json"]
        self.services = json.loads(run(*config, env={"PATH": os.environ["PATH"], "SECRETS_DIR": secrets}))["services"]

        self.start_node("node-a")
        run(*self.command("form", NODES["node-a"]))
        self.operator_key = (self.volume("admin") / "key").read_text().strip()
        self.start_node("node-b")
        self.assertEqual(len(self.skep("cluster", "status")["nodes"]), 2)
        self.check_renewal(secrets / "tls", NODES)
        self.check_backup()

    def start_node(self, name):
        self.start(*self.command(name, NODES[name]), stdout=subprocess.DEVNULL)
        self.wait_for(NODES[name], "/livez")

    def command(self, name, address):
        service = self.services[name]
        mounts = []
        for mount in service["volumes"]:
            source = Path(mount["source"]) if mount["type"] == "bind" else self.volume(mount["source"])
            if source.is_file():
                shutil.copyfile(source, f"{self.home}/root{mount['target']}")
            else:
                mounts.append(f"{source}:{mount['target']}:{'ro' if mount.get('read_only') else 'rw'}")
        command = (service["entrypoint"] or ["skep"]) + (service["command"] or [])
        return self.inside(address, mounts, service["environment"], command)
