"""Applies the chart and the manifests to a real kube-apiserver on loopback. No controller and no kubelet runs."""

import http.client
import json
import os
import secrets
import ssl
import subprocess
from contextlib import closing

import yaml
from stage import CHART, DEPLOY, Stage, eventually, free_port, run

RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}


class ApiServer(Stage):
    def test_kubernetes_accepts_the_objects_their_pods_and_an_upgrade(self):
        self.start_server()
        self.call("/api/v1/namespaces", {"metadata": {"name": "test", "labels": RESTRICTED}})
        self.create({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}})
        for file in (DEPLOY / "kubernetes").glob("*.yaml"):
            for found in yaml.safe_load_all(file.read_text()):
                self.create(found)
        self.assertIn("SKEP_ENCRYPTION_ROOT_KEY", self.admit("skep"))
        self.check_roles()
        self.check_upgrade()

    def check_roles(self):
        # KEDA and cert-manager are not installed.
        built_in = "autoscaler.kind=hpa,tls.issuerRef=null,tls.secretName=tls"
        self.helm("install", "roles", "--values", CHART / "ci/all-values.yaml", "--set", built_in)
        variables = self.admit("roles")
        self.assertNotEqual(variables["SKEP_S3_ROLE_ARN"], variables["SKEP_KMS_ROLE_ARN"])
        self.assertEqual(variables["SKEP_BACKUP_INTERVAL_S"], "1209600")
        self.assertEqual(variables["SKEP_BACKUP_RETAINED_BACKUPS"], "0")

    def check_upgrade(self):
        earlier = ["--values", CHART / "ci/earlier-values.yaml"]
        with self.assertRaisesRegex(AssertionError, "set rootKey.secretName or rootKey.uri; tls"):
            self.helm("install", "earlier", *earlier)
        self.helm("install", "earlier", *earlier, "--set", "allowInsecure=true")
        absent = "rootKey=null,tls=null,backup=null,roles=null"
        self.assertIn("WARNING", self.helm("upgrade", "earlier", *earlier, "--set", absent))
        self.assertEqual(self.admit("earlier").keys(), {"SKEP_CLUSTER_SHARDS", "SKEP_BACKUP_LOCATION"})
        self.assertNotIn("WARNING", self.helm("upgrade", "earlier", *earlier, "-f", CHART / "ci/secure-values.yaml"))
        self.assertEqual(self.admit("earlier")["SKEP_BACKUP_LOCATION"], "s3://bucket/skep")

    def admit(self, name):
        """Submits a pod as the controller of the StatefulSet would, and returns the fixed variables of its node."""
        spec = self.call(f"/apis/apps/v1/namespaces/test/statefulsets/{name}")["spec"]["template"]["spec"]
        spec["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})
        self.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": name}, "spec": spec})
        return {entry["name"]: entry["value"] for entry in spec["containers"][0]["env"] if "value" in entry}

    def start_server(self):
        self.port = free_port()
        self.token = secrets.token_hex()
        self.authority = str(self.home / "apiserver.crt")
        etcd = f"http://127.0.0.1:{free_port()}"
        peers = f"http://127.0.0.1:{free_port()}"
        (self.home / "tokens").write_text(f"{self.token},test,test,system:masters\n")
        run("openssl", "genrsa", "-out", self.home / "accounts.key")
        quiet = {"cwd": self.home, "stderr": subprocess.DEVNULL, "env": {"PATH": os.environ["PATH"]}}
        flags = f"""--listen-client-urls={etcd} --advertise-client-urls={etcd} --listen-peer-urls={peers}
            --initial-advertise-peer-urls={peers} --initial-cluster=default={peers}"""
        self.start("etcd", *flags.split(), **quiet)
        flags = f"""--etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1
            --secure-port={self.port} --endpoint-reconciler-type=none --cert-dir=. --token-auth-file=tokens
            --service-account-issuer=test --service-account-key-file=accounts.key
            --service-account-signing-key-file=accounts.key"""
        self.start("kube-apiserver", *flags.split(), **quiet)
        eventually(lambda: self.call("/api/v1/namespaces/default/services/kubernetes"))

    def helm(self, verb, release, *flags):
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": self.home,
            "HELM_KUBEAPISERVER": f"https://127.0.0.1:{self.port}",
            "HELM_KUBECAFILE": self.authority,
            "HELM_KUBETOKEN": self.token,
        }
        return run("helm", verb, release, CHART, "--namespace", "test", *flags, env=environment)

    def create(self, body):
        group = "api/v1" if body["apiVersion"] == "v1" else f"apis/{body['apiVersion']}"
        plural = body["kind"].lower().replace("policy", "policie") + "s"
        self.call(f"/{group}/namespaces/test/{plural}?fieldValidation=Strict", body)

    def call(self, path, body=None):
        context = ssl.create_default_context(cafile=self.authority)
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        with closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=context, timeout=30)) as connection:
            connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read()
        self.assertLess(response.status, 300, text)
        return json.loads(text)
