"""The formats in which webhooks and the state of alerts are stored, all in version 1, and the code
that reads and writes them.

The webhooks are in a Secret, and the state of the cluster's alerts is in a ConfigMap of the same
name. Each machine also has a file with a copy of the webhooks, and with the state of the alerts
that it sends by itself when there is no quorum.
"""

import base64
import contextlib
from collections.abc import Callable
from http import HTTPStatus
from typing import Annotated, Final, Literal
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta, Struct

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.errors import LauncherError
from podling.cluster.layout import ALERTS, Layout
from podling.cluster.private_files import write_private
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.operate.alerts.notifier import AlertState

NAMESPACE, SECRET = ALERTS
KEY: Final = "alerts.json"
ASK_SECONDS: Final = 10.0


class Unreadable(LauncherError):
    """A stored record of alerts is damaged, or has a newer format."""


class Webhook(Struct, frozen=True):
    name: str
    url: str
    is_heartbeat: bool = False

    @property
    def site(self) -> str:
        """The URL's scheme and host, for display. The other parts may be secret."""
        parts = urlsplit(self.url)
        return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}/..."

    def __repr__(self) -> str:
        return f"{self.name} ({self.site})"


class Settings(Struct, frozen=True):
    version: Literal[1] = 1
    webhooks: tuple[Webhook, ...] = ()
    patience: Annotated[float, Meta(ge=1)] = 60.0
    """The seconds for which a problem must last before its alert fires, and must be gone before the
    alert is resolved.
    """


class ClusterRecord(Struct, frozen=True):
    """The state of the cluster's alerts, which is stored in a ConfigMap."""

    version: Literal[1] = 1
    cluster_id: str = ""
    """The ID of the cluster that wrote the record. It differs from the present one
    after a restore.
    """
    ledger: AlertState = AlertState()


class MachineRecord(Struct, frozen=True):
    """The webhooks and alert state that a machine keeps in a local file, so that it can send alerts
    while the API is unavailable.
    """

    version: Literal[1] = 1
    settings: Settings = Settings()
    ledger: AlertState = AlertState()


def decode[T](text: str | bytes, form: type[T], what: str) -> T:
    try:
        return msgspec.json.decode(text, type=form)
    except msgspec.DecodeError:
        raise Unreadable(f"{what} is damaged, or from a newer Podling") from None


def recall(layout: Layout) -> MachineRecord:
    """Read the webhooks and alert state from this machine's local file. If that is missing or
    damaged, return an empty record.
    """
    with contextlib.suppress(OSError, Unreadable):
        return decode(layout.alerts.read_bytes(), MachineRecord, str(layout.alerts))
    return MachineRecord()


def remember(layout: Layout, record: MachineRecord) -> None:
    write_private(layout.alerts, _encode(record), durable=True)


class Records:
    """Reads and writes the webhooks and the state of alerts in the API.

    Each record comes with its resourceVersion, which is "" if it is absent. The methods block. They
    raise Unreachable and ApiError, the latter also if a record has changed since it was read.
    """

    def __init__(self, client: Callable[[], AdminClient]) -> None:
        """`client` returns an API client. It is called for each request, because the client's
        certificate is renewed from time to time.
        """
        self._client = client

    def settings(self) -> tuple[Settings, str]:
        """Return the webhooks and their Secret's resourceVersion. Raises Unreadable if it is
        damaged.
        """
        if (secret := self._get(kinds.SECRET, SECRET)) is None:
            return Settings(), ""
        text = base64.b64decode((secret.get("data") or {}).get(KEY, ""))
        what = f"the Secret {NAMESPACE}/{SECRET}, which you may delete to start again,"
        return decode(text, Settings, what), meta.resource_version(secret)

    def save_settings(self, settings: Settings, version: str) -> None:
        """Store the webhooks. If none is left, delete their Secret, which ends the
        alert processes.
        """
        if settings.webhooks:
            self._put(kinds.SECRET, base64.b64encode(_encode(settings)).decode(), version)
            return
        options = {"preconditions": {"resourceVersion": version}}
        self._client().request("DELETE", kinds.SECRET.path(NAMESPACE, SECRET), options)

    def shared(self) -> tuple[ClusterRecord, str]:
        """Return the state of the cluster's alerts.

        A damaged record counts as empty, since a repeated message is better than none.
        """
        if (found := self._get(kinds.CONFIG_MAP, SECRET)) is None:
            return ClusterRecord(), ""
        version = meta.resource_version(found)
        with contextlib.suppress(Unreadable):
            return decode(
                (found.get("data") or {}).get(KEY, ""), ClusterRecord, "the state of alerts"
            ), version
        return ClusterRecord(), version

    def save_shared(self, shared: ClusterRecord, version: str) -> str:
        return self._put(kinds.CONFIG_MAP, _encode(shared).decode(), version)

    def forget_shared(self) -> None:
        with contextlib.suppress(ApiError):
            path = kinds.CONFIG_MAP.path(NAMESPACE, SECRET)
            self._client().request("DELETE", path, timeout=ASK_SECONDS)

    def leader(self) -> str:
        """Return the name of the control-plane replica that runs the controllers."""
        lease = self._get(kinds.LEASE, "kube-controller-manager") or {}
        return str((lease.get("spec") or {}).get("holderIdentity") or "")

    def _get(self, kind: Kind, name: str) -> Object | None:
        try:
            found: Object = self._client().request(
                "GET", kind.path(NAMESPACE, name), timeout=ASK_SECONDS
            )
        except ApiError as error:
            if error.code == HTTPStatus.NOT_FOUND:
                return None
            raise
        return found

    def _put(self, kind: Kind, text: str, version: str) -> str:
        body = {
            "apiVersion": "v1",
            "kind": kind.kind,
            "metadata": {"name": SECRET, "resourceVersion": version},
            "data": {KEY: text},
        }
        method, name = ("PUT", SECRET) if version else ("POST", "")
        saved = self._client().request(
            method, kind.path(NAMESPACE, name), body, timeout=ASK_SECONDS
        )
        return meta.resource_version(saved)


def _encode(record: Struct) -> bytes:
    return msgspec.json.encode(record)
