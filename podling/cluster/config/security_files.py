"""Reads and checks the files that configure auditing and encryption, before anything starts.

The parsers are imported only when there is a file, so that `podling up` starts quickly.
"""

import importlib
from collections.abc import Callable
from pathlib import Path

from podling.aiokit import user_paths
from podling.cluster.config.flag_values import SettingsError
from podling.kube.encoding import config_files

AUDIT_POLICY = "podling.controlplane.apiserver.audit.policy"
ENCRYPTION = "podling.controlplane.apiserver.encryption.configuration"
KUBECONFIG = "podling.kube.client.kubeconfig"


def read(path: Path | str, parser: str) -> str:
    """Return the text of a file that the module `parser` accepts. Raises SettingsError."""
    try:
        text = config_files.decode(user_paths.expand(path).read_bytes())
        importlib.import_module(parser).parse(text)
    except OSError as error:
        raise SettingsError(f"cannot read {path}: {error.strerror}") from None
    except ValueError as error:
        raise SettingsError(f"{path}: {error}") from None
    return text


def audit_policy(path: Path | str, _: Callable[[str], None]) -> str:
    return read(path, AUDIT_POLICY) if path else ""


def audit_warnings(text: str) -> list[str]:
    """Return the parts of an audit policy that have no effect."""
    return importlib.import_module(AUDIT_POLICY).warnings(text) if text else []


def audit_webhook(path: Path | str, _: Callable[[str], None] | None = None) -> str:
    """Return the absolute path of a usable kubeconfig. Raises SettingsError.

    Its credentials are not copied into `cluster.yaml`, which every machine of the cluster reads.
    """
    try:
        if path:
            importlib.import_module(KUBECONFIG).load(user_paths.expand(path)).ssl_context()
    except ValueError as error:
        raise SettingsError(str(error)) from None
    return str(path and user_paths.expand(path).absolute())
