"""A release, and the two objects that record it. Pure.

The ConfigMap has `release.json` and `manifests.json.gz`, and its labels have the number and the
outcome. The Secret of the same name has `settings.json.gz`, and the digest of the ConfigMap's
content, so that the right to edit ConfigMaps is not enough to choose what a rollback runs. The
Secrets that the manifests name are kept beside them. This is format 1.
"""

import base64
import gzip
import hashlib
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from podling.deploy import own_objects
from podling.deploy.model import SECRET_MAX, ProjectError
from podling.deploy.releases.origins import Origin
from podling.deploy.settings import Settings
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.kube.objects.project_users import WRITTEN_BY

FORMAT: Final = 1
NUMBER: Final = "podling.io/release"
REASON: Final = "podling.io/reason"
UNFINISHED, SUCCEEDED, FAILED = "unfinished", release_labels.SUCCEEDED, "failed"
_SUMMARY, _MANIFESTS = "release.json", "manifests.json.gz"
_SETTINGS, _DIGEST = "settings.json.gz", "digest"
_KINDS: Final = {*own_objects.WORKLOADS, "Service", "Ingress", "PodDisruptionBudget"} | {
    "PersistentVolumeClaim",
    "NetworkPolicy",
}
_UNPACKED_MAX: Final = 128 << 20


class Summary(msgspec.Struct, frozen=True):
    """The part of a release's record that has no secrets, and that any viewer of the namespace can
    read.
    """

    action: str
    author: str = ""
    time: str = ""
    origin: Origin | None = None
    commit: str = ""
    is_modified: bool = False
    needs: dict[str, list[str]] = {}
    images: dict[str, str] = {}
    """The images that the release uses. The cluster does not remove a packed image that is listed
    here.
    """
    format: int = FORMAT


@dataclass(frozen=True, slots=True)
class Entry:
    """A release's number, summary and outcome, which can be read from its ConfigMap alone."""

    number: int
    summary: Summary
    outcome: str = UNFINISHED
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Release(Entry):
    objects: Sequence[Object]
    """The manifests, without the Secrets. A release that takes the project down has none."""
    settings: Settings
    writer: str = ""
    """The restricted account (project user) that wrote any part of this release, or "" if only
    administrators did.

    The release is always applied with that account's restrictions, whoever rolls it out.
    """

    @property
    def workloads(self) -> dict[str, Object]:
        return {meta.name(it): it for it in self.objects if it["kind"] in own_objects.WORKLOADS}

    @property
    def state(self) -> str:
        """The words that follow "release N" in the message after a rollout, such as
        "is serving".
        """
        counts = [it["spec"]["replicas"] for it in self.objects if it["kind"] == "Deployment"]
        return "is serving" if any(counts) else "is in place, but has no replicas to serve"


def encode(project: str, release: Release) -> tuple[Object, Object]:
    """Return the Secret and the ConfigMap that record a release, to be created in this order.

    Raises ProjectError if they would be too large.
    """
    images = {name: own_objects.container(it)["image"] for name, it in release.workloads.items()}
    for name, workload in release.workloads.items():
        for each in workload["spec"]["template"]["spec"].get("volumes", ()):
            if "image" in each:
                images[f"{name}/{each['name']}"] = each["image"]["reference"]
    summary = msgspec.json.encode(msgspec.structs.replace(release.summary, images=images)).decode()
    objects, settings = _packed(release.objects), _packed(release.settings)
    if max(len(summary) + len(objects), len(settings)) > SECRET_MAX:
        raise ProjectError("the manifests or the variables are larger than 1 MB when compressed")
    name = release_labels.record_name(release.number)
    record = own_objects.own(kinds.CONFIG_MAP, project, name, immutable=True)
    record |= {"data": {_SUMMARY: summary}, "binaryData": {_MANIFESTS: _text(objects)}}
    record["metadata"]["labels"] |= {
        NUMBER: str(release.number),
        release_labels.OUTCOME: release.outcome,
    }
    data = {_SETTINGS: _text(settings), _DIGEST: _digest(record)}
    return own_objects.own(kinds.SECRET, project, name, immutable=True, data=data), record


def ending(outcome: str, reason: str) -> Object:
    """Return the merge patch that labels a release's ConfigMap with the outcome of its rollout."""
    return {
        "metadata": {"labels": {release_labels.OUTCOME: outcome}, "annotations": {REASON: reason}}
    }


def entry(record: Object) -> Entry | None:
    """Parse a release's ConfigMap, or return None if it is not a valid record.

    Raises ProjectError if a newer Podling has written it.
    """
    try:
        fields = msgspec.json.decode(record["data"][_SUMMARY], type=dict)
        if fields["format"] > FORMAT:
            raise ProjectError(
                f"a newer Podling has deployed {meta.namespace(record)}; upgrade Podling on this "
                "machine"
            )
        return Entry(
            int(meta.labels(record)[NUMBER]),
            msgspec.convert(fields, Summary),
            meta.labels(record)[release_labels.OUTCOME],
            meta.annotations(record).get(REASON, ""),
        )
    except KeyError, TypeError, ValueError:
        return None


def decode(record: Object, secret: Object | None) -> Release | None:
    """Parse a release from its ConfigMap and Secret, or return None if they are incomplete or
    altered.

    Raises ProjectError if a newer Podling has written them.
    """
    found, data = entry(record), (secret or {}).get("data", {})
    try:
        if found is None or data[_DIGEST] != _digest(record):
            return None
        objects = msgspec.json.decode(
            _unpacked(record["binaryData"][_MANIFESTS]), type=list[Object]
        )
        settings = msgspec.json.decode(_unpacked(data[_SETTINGS]), type=Settings)
    except KeyError, ValueError, zlib.error:
        return None
    project = meta.namespace(record)
    if any(it.get("kind") not in _KINDS or meta.namespace(it) != project for it in objects):
        return None
    writers = (meta.annotations(each).get(WRITTEN_BY) for each in (record, secret or {}))
    return Release(
        found.number,
        found.summary,
        found.outcome,
        found.reason,
        objects=objects,
        settings=settings,
        writer=next(filter(None, writers), ""),
    )


def _packed(content: object) -> bytes:
    return gzip.compress(msgspec.json.encode(content), mtime=0)


def _unpacked(text: str) -> bytes:
    return zlib.decompressobj(31).decompress(base64.b64decode(text), _UNPACKED_MAX)


def _text(content: bytes) -> str:
    return base64.b64encode(content).decode()


def _digest(record: Object) -> str:
    content = record["data"][_SUMMARY] + record["binaryData"][_MANIFESTS]
    return _text(hashlib.sha256(content.encode()).hexdigest().encode())
