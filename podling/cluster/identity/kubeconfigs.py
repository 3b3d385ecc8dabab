"""Writes the administrator's kubeconfig, and keeps the credentials in it up to date."""

import base64
import copy
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from podling.aiokit.files import input_files, output_files
from podling.cluster.identity import certificates
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.private_files import write_private
from podling.kube.encoding import config_files, yaml_writer

CLUSTER = "podling"
USER = "podling-admin"
KEY = f"{ADMIN}.sec1"
IN_DEFAULT = {"namespace": "default"}
"""A part of every context. Without it, clients that run in a pod take that pod's namespace."""


@dataclass(frozen=True, slots=True)
class Access:
    """The TLS fields of a kubeconfig's cluster and user."""

    cluster: Mapping[str, str]
    user: Mapping[str, str]

    @classmethod
    def embedded(cls, authority: bytes, certificate: bytes, key: bytes) -> Self:
        """Embed the PEM data, so that the kubeconfig works wherever it is copied."""
        key = certificates.as_sec1(key)
        user = {"client-certificate-data": _data(certificate), "client-key-data": _data(key)}
        return cls({"certificate-authority-data": _data(authority)}, user)

    @classmethod
    def with_token(cls, authority: bytes, token: str) -> Self:
        return cls({"certificate-authority-data": _data(authority)}, {"token": token})

    @classmethod
    def files(cls, authority: Path, certificate: Path, key: Path) -> Self:
        """Refer to files. Relative paths start at the kubeconfig's directory."""
        user = {"client-certificate": str(certificate), "client-key": str(key)}
        return cls({"certificate-authority": str(authority)}, user)


def ensure_key(layout: Layout) -> Path:
    """Return an up-to-date copy of the administrator's key for kubeconfigs to name.

    The key itself stays in PKCS #8, which is the format that gRPC for Java expects.
    """
    path = layout.key(KEY)
    pem = certificates.as_sec1(input_files.read(layout.key(ADMIN)))
    if not path.exists() or input_files.read(path) != pem:
        write_private(path, pem)
    return path


def content(
    servers: Mapping[str, str], access: Access, user: str = USER, namespace: str = "default"
) -> dict[str, object]:
    """Return a kubeconfig with a context for each named URL in `servers`; the first is current."""
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [
            {"name": name, "cluster": {"server": url, **access.cluster}}
            for name, url in servers.items()
        ],
        "users": [{"name": user, "user": dict(access.user)}],
        "contexts": [
            {"name": name, "context": {"cluster": name, "user": user, "namespace": namespace}}
            for name in servers
        ],
        "current-context": next(iter(servers)),
    }


def write(path: Path, server: str, access: Access) -> None:
    """Write a new kubeconfig that only its owner can read."""
    _save(path, content({CLUSTER: server}, access))


def update(path: Path, access: Access) -> bool:
    """Replace the credentials in a kubeconfig from `write`, and keep what the user has set.

    Returns False if the file is missing or damaged.
    """
    try:
        found = config_files.parse(input_files.read(path))
        if found["kind"] != "Config":
            return False
        wanted = copy.deepcopy(found)
        _replace(wanted, "cluster", CLUSTER, access.cluster)
        _replace(wanted, "user", USER, access.user)
        for entry in wanted.get("contexts") or ():
            if (entry.get("context") or {}).get("cluster") == CLUSTER:
                entry["context"] = IN_DEFAULT | entry["context"]
    except OSError, config_files.FileError, LookupError, TypeError, AttributeError:
        return False
    if wanted != found:
        _save(path, wanted)
    return True


def _save(path: Path, config: object) -> None:
    text = yaml_writer.dumps(config)
    if not os.path.lexists(path):
        write_private(path, text)  # A flush would slow every new cluster.
        return
    with output_files.writing(path) as file:
        file.write(text)


def _replace(config: Any, section: str, name: str, fields: Mapping[str, str]) -> None:
    for entry in config.get(f"{section}s") or ():
        if entry["name"] == name:
            for field in fields:  # Clients refuse a file beside its data.
                file = field.removesuffix("-data")
                entry[section].pop(file, None)
                entry[section].pop(f"{file}-data", None)
            entry[section].update(fields)


def _data(pem: bytes) -> str:
    return base64.b64encode(pem).decode()
