"""Audit policies, and an API server that writes its audit log by one."""

import dataclasses
import json

from podling.controlplane.apiserver.audit import policy
from podling.controlplane.apiserver.audit.audit_log import AuditConfig
from podling.controlplane.apiserver.audit.log_file import LogFileConfig
from tests.controlplane.apiserver.api import CONFIG, running_api


def parse(*rules, **more):
    head = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy"}
    return policy.parse(json.dumps({**head, "rules": rules, **more}))


class Log:
    def __init__(self, path):
        self.path = path

    def server(self, *rules, strict=False, webhook=None, **more):
        chosen = {"policy": parse(*rules, **more)} if rules else {}
        audit = AuditConfig(file=LogFileConfig(self.path), webhook=webhook, strict=strict, **chosen)
        return running_api(config=dataclasses.replace(CONFIG, audit=audit))

    def events(self):
        text = self.path.read_text() if self.path.exists() else ""
        return [json.loads(line) for line in text.splitlines()]

    def stages(self):
        return [event["stage"] for event in self.events()]
