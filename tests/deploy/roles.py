"""roles.py SKEP HTTP_PORT PEER_PORT AWS_PORT: a node uses one role for KMS and another for S3, against moto.

moto issues the credentials. A guard before it lets each role use only the service of its name, and shortens the life of
credentials so that they are renewed during a backup.
"""

import json
import logging
import re
import sys
import threading
import unittest
from collections import defaultdict

import boto3
from moto.server import DomainDispatcherApplication, create_backend_app
from stage import Stage, eventually, run
from werkzeug import Request, Response
from werkzeug.serving import make_server
from werkzeug.test import Client

SKEP, HTTP_PORT, PEER_PORT, AWS_PORT = sys.argv[1:]
AWS = f"http://127.0.0.1:{AWS_PORT}"
REGION = "us-east-1"
ROLE = "arn:aws:iam::123456789012:role/"
SETUP_KEY = "setup"
# Less than the five minutes before their end at which credentials are renewed.
LIFETIME_S = 200


class Guard:
    def __init__(self):
        self.moto = DomainDispatcherApplication(create_backend_app)
        self.role_of_key = {}
        self.keys_of_service = defaultdict(set)

    @Request.application
    def __call__(self, request):
        signed = re.search(r"Credential=(\w+)/\d+/[\w-]+/(\w+)/", request.headers.get("Authorization", ""))
        if not signed:
            return self.assume(request.form)
        key, service = signed.groups()
        if key != SETUP_KEY:
            if self.role_of_key[key] != ROLE + service or "X-Amz-Security-Token" not in request.headers:
                return Response(status=403)
            self.keys_of_service[service].add(key)
        return self.moto

    def assume(self, form):
        assert form["WebIdentityToken"] == "token-of-the-pod"
        sts = Client(create_backend_app("sts"))
        issued = sts.post("/", data={**form.to_dict(), "DurationSeconds": LIFETIME_S}).text
        self.role_of_key[re.search(r"<AccessKeyId>(\w+)", issued)[1]] = form["RoleArn"]
        return Response(issued)


class Roles(Stage):
    def setUp(self):
        super().setUp()
        self.guard = Guard()
        server = make_server("127.0.0.1", int(AWS_PORT), self.guard, threaded=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        session = boto3.Session(SETUP_KEY, "secret", region_name=REGION)
        session.client("s3", endpoint_url=AWS).create_bucket(Bucket="backups")
        key = session.client("kms", endpoint_url=AWS).create_key()["KeyMetadata"]["Arn"]
        (self.home / "token").write_text("token-of-the-pod")
        self.variables = {
            "AWS_ENDPOINT_URL": AWS,
            "AWS_WEB_IDENTITY_TOKEN_FILE": self.home / "token",
            "AWS_ROLE_ARN": ROLE + "s3",
            "SKEP_NODE": f"http://127.0.0.1:{HTTP_PORT}",
            "SKEP_BACKUP_LOCATION": "s3://backups/skep",
            "SKEP_S3_ENDPOINT": AWS,
            "SKEP_S3_PLAIN_HTTP": "true",
            "SKEP_S3_ROLE_SOURCE": "web-identity",
            "SKEP_ENCRYPTION_ROOT_KEY": f"aws-kms:{key}",
            "SKEP_KMS_ROLE_SOURCE": "web-identity",
            "SKEP_KMS_ROLE_ARN": ROLE + "kms",
        }

    def skep(self, *words, **variables):
        return run(SKEP, *words, env=self.variables | variables)

    def test_each_service_has_its_role_through_a_backup_and_a_restore(self):
        addresses = ["--http", f"127.0.0.1:{HTTP_PORT}", "--peer", f"127.0.0.1:{PEER_PORT}"]
        self.start(SKEP, "serve", "--data", self.home / "node", *addresses, env=self.variables)
        key = eventually(lambda: self.skep("--output", "table", "--quiet", "init")).strip()
        self.guard.keys_of_service.clear()
        backup = json.loads(self.skep("cluster", "backup", "--wait", SKEP_KEY=key))
        self.assertEqual(backup["state"], "complete")
        self.assertGreater(len(self.guard.keys_of_service["s3"]), 1)

        restore = ["cluster", "restore", "--from", "s3://backups/skep"]
        self.skep(*restore, "--data", self.home / "restored")
        with self.assertRaisesRegex(AssertionError, "refused with 403"):
            self.skep(*restore, "--check", SKEP_S3_ROLE_ARN=ROLE + "kms")
        # Without settings of its own, KMS gets the role of S3.
        with self.assertRaisesRegex(AssertionError, "KMS at .* answered 403"):
            self.skep(*restore, "--check", SKEP_KMS_ROLE_SOURCE="none", SKEP_KMS_ROLE_ARN="")


if __name__ == "__main__":
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    unittest.main(argv=sys.argv[:1])
