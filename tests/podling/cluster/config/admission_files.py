"""Writes AdmissionConfiguration files."""

import json
from pathlib import Path
from typing import Any

POD_SECURITY = {
    "apiVersion": "pod-security.admission.config.k8s.io/v1",
    "kind": "PodSecurityConfiguration",
    "defaults": {"enforce": "baseline", "warn": "restricted", "warn-version": "v1.30"},
    "exemptions": {"namespaces": ["kube-system"], "usernames": []},
}


def file_with(folder: Path, *plugins: Any) -> Path:
    content = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration"}
    (folder / "admission.yaml").write_text(json.dumps(content | {"plugins": plugins}))
    return folder / "admission.yaml"


def inline(**changes: Any) -> Any:
    return {"name": "PodSecurity", "configuration": POD_SECURITY | changes}
