"""Kubeconfigs with chosen fields."""

from pathlib import Path
from typing import Any

import yaml

from podling.kube.client import kubeconfig


def document(cluster: dict[str, Any], user: dict[str, Any]) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "here",
        "contexts": [
            {"name": "other", "context": {"cluster": "none"}},
            {"name": "here", "context": {"cluster": "c", "user": "u", "namespace": "shop"}},
        ],
        "clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1:6443/", **cluster}}],
        "users": [{"name": "u", "user": user}],
    }


def parse(cluster: dict[str, Any], user: dict[str, Any], path: Path | str = "config"):  # type: ignore[no-untyped-def]
    return kubeconfig.parse(yaml.safe_dump(document(cluster, user)).encode(), path)


def plugin(script: str, **fields: Any) -> dict[str, Any]:
    """A user who signs in by a program."""
    version = "client.authentication.k8s.io/v1"
    return {"exec": {"apiVersion": version, "command": "sh", "args": ["-c", script], **fields}}
