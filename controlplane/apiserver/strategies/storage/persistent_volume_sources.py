"""Validation of PersistentVolume sources, with one table row for each volume type.

Source: kube-apiserver's `validate…PersistentVolumeSource`, texts included.
"""

import re
from collections.abc import Mapping
from typing import Any

from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    maybe_one_of,
    required,
    under,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    between,
    longest,
    not_empty,
    required_value,
    text,
    value,
)
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

HOST_PATH_TYPES = (
    "", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate",
    "Socket",
)  # fmt: skip
NOT_TWO = "may not specify more than 1 volume type"

_INITIATORS = {
    "iqn": re.compile(r"iqn\.[0-9]{4}-[0-9]{2}\.[A-Za-z0-9.-]+:[^,;*&$|\s]+"),
    "eui": re.compile("eui.[A-Za-z0-9]{16}"),
    "naa": re.compile("naa.[A-Za-z0-9]{32}"),
}
"""RFC 3720, 3.2.6.3: the forms of an iSCSI name."""

_HOST_PORT = re.compile(r"(\[[^\[\]]*\]|[^:\[\]]*):[^:\[\]]*")
_BLOB_DISK = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"
_MANAGED_DISK = (
    "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/"
    "{disk-id}"
)

_label = text(names.dns_label_errors)


def driver_name(name: str, path: str) -> list[FieldError]:
    """Validate the name of a CSI driver, which may contain uppercase letters."""
    errors = longest(63)(name, path)
    texts = names.dns_subdomain_errors(name.lower())
    return errors + [FieldError.invalid(path, name, error) for error in texts]


def _validate_no_backsteps(path: str, where: str) -> list[FieldError]:
    steps = path.split("/")
    return [FieldError.invalid(where, path, "must not contain '..'")] if ".." in steps else []


def _absolute(source: Object, path: str) -> list[FieldError]:
    given = source.get("path") or ""
    if given.startswith("/"):
        return []
    return [FieldError.invalid(f"{path}.path", given, "must be an absolute path")]


def iscsi_rules(unknown_prefix: str) -> tuple[Rule, ...]:
    """Return the rules for an iSCSI source.

    `unknown_prefix` is the error for a name that has none of the three iSCSI forms.
    """

    def name(found: str, path: str) -> list[FieldError]:
        pattern = _INITIATORS.get(found[:3])
        if pattern is not None and pattern.fullmatch(found):
            return []
        detail = "must be valid format" if pattern else unknown_prefix
        return [FieldError.invalid(path.replace("initiatorName", "initiatorname"), found, detail)]

    return (
        required("targetPortal"),
        required_value("iqn", name),
        _LUN,
        _chap_secret,
        value("initiatorName", name),
    )


def iscsi_length_errors(volume: Object, name: str) -> list[str]:
    """Check that the volume name plus the target portal is short enough for an interface name."""
    source = volume.get("iscsi") or {}
    if "initiatorName" not in source or len(f"{name}:{source.get('targetPortal')}") <= 64:
        return []
    detail = (
        "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if "
        "iscsi.initiatorName is specified."
    )
    return [detail]


def _chap_secret(source: Object, path: str) -> list[FieldError]:
    needs = source.get("chapAuthDiscovery") or source.get("chapAuthSession")
    missing = needs and source.get("secretRef") is None
    return [FieldError.required(f"{path}.secretRef")] if missing else []


def _fibre_channel(source: Object, path: str) -> list[FieldError]:
    targets, path = source.get("targetWWNs") or [], f"{path}.targetWWNs"
    if not targets and not source.get("wwids"):
        return [FieldError.required(path, "must specify either targetWWNs or wwids, but not both")]
    if targets and source.get("wwids"):
        detail = "targetWWNs and wwids can not be specified simultaneously"
        return [FieldError.invalid(path, targets, detail)]
    if targets and source.get("lun") is None:
        path = path.replace("targetWWNs", "lun")
        return [FieldError.required(path, "lun is required if targetWWNs is specified")]
    return _LUN(source, path.removesuffix(".targetWWNs")) if targets else []


def _dataset(source: Object, path: str) -> list[FieldError]:
    names_ = [source[field] for field in ("datasetName", "datasetUUID") if source.get(field)]
    if not names_:
        return [FieldError.required(path, "one of datasetName and datasetUUID is required")]
    detail = "datasetName and datasetUUID can not be specified simultaneously"
    return [FieldError.invalid(path, "resource", detail)] if len(names_) > 1 else []


def _slash_errors(name: str) -> list[str]:
    return ["must not contain '/'"] if "/" in name else []


def _disk_uri(source: Object, path: str) -> list[FieldError]:
    uri = source.get("diskURI") or ""
    form = _MANAGED_DISK if source.get("kind") == "Managed" else _BLOB_DISK
    if uri.startswith(form.partition("{")[0]):
        return []
    return [FieldError.not_supported(f"{path}.diskURI", uri, [form])]


def _flex_options(options: Object, path: str) -> list[FieldError]:
    detail = "kubernetes.io and k8s.io namespaces are reserved"
    return [
        FieldError.invalid(f"{path}[{key}]", key, detail)
        for key in options
        if f".{key.partition('/')[0].lower()}".endswith((".kubernetes.io", ".k8s.io"))
    ]


def _quobyte(source: Object, path: str) -> list[FieldError]:
    detail = "must be a host:port pair or multiple pairs separated by commas"
    if not (registry := source.get("registry")):
        return [FieldError.required(f"{path}.registry", detail)]
    if len(source.get("tenant") or "") > 64:
        detail = "must be a UUID and may not exceed a length of 64 characters"
        return [FieldError.required(f"{path}.tenant", detail)]
    if all(map(_HOST_PORT.fullmatch, registry.split(","))):
        return []
    return [FieldError.invalid(f"{path}.registry", registry, detail)]


def _endpoints_namespace_errors(name: str) -> list[str]:
    empty = "if the endpointnamespace is set, it must be a valid namespace name"
    return names.dns_label_errors(name) if name else [empty]


def _needs(*fields: str) -> tuple[Rule, ...]:
    return tuple(required(field) for field in fields)


_LUN = value("lun", between(0, 255, "must be between 0 and 255, inclusive"))
_PARTITION = value("partition", between(0, 255, "must be between 1 and 255, inclusive"))
STORAGE_OS = (required_value("volumeName", _label), value("volumeNamespace", _label))
_SECRET = under("secretRef", *_needs("name", "namespace"))


def _csi_secret(field: str) -> Rule:
    return under(
        field,
        required_value("name", text(names.dns_subdomain_errors)),
        required_value("namespace", _label),
    )


SOURCES: Mapping[str, tuple[Rule, ...]] = {
    "awsElasticBlockStore": (*_needs("volumeID"), _PARTITION),
    "azureDisk": (
        *_needs("diskName", "diskURI"),
        maybe_one_of("cachingMode", "None", "ReadOnly", "ReadWrite"),
        maybe_one_of("kind", "Dedicated", "Managed", "Shared"),
        _disk_uri,
    ),
    "azureFile": (*_needs("secretName", "shareName"), value("secretNamespace", not_empty())),
    "cephfs": _needs("monitors"),
    "cinder": (*_needs("volumeID"), _SECRET),
    "csi": (
        required("volumeHandle"), required_value("driver", driver_name),
        *map(
            _csi_secret,
            (
                "controllerPublishSecretRef", "controllerExpandSecretRef", "nodePublishSecretRef",
                "nodeExpandSecretRef",
            ),
        ),
    ),
    "fc": (_fibre_channel,),
    "flexVolume": (*_needs("driver"), value("options", _flex_options)),
    "flocker": (_dataset, value("datasetName", text(_slash_errors))),
    "gcePersistentDisk": (*_needs("pdName"), _PARTITION),
    "glusterfs": (
        *_needs("endpoints", "path"),
        value("endpointsNamespace", text(_endpoints_namespace_errors)),
    ),
    "hostPath": (
        required_value("path", _validate_no_backsteps),
        maybe_one_of("type", *HOST_PATH_TYPES),
    ),
    "iscsi": (*iscsi_rules("must be valid format"), under("secretRef", required("name"))),
    "local": (required_value("path", _validate_no_backsteps),),
    "nfs": (*_needs("server", "path"), _absolute),
    "photonPersistentDisk": _needs("pdID"),
    "portworxVolume": _needs("volumeID"),
    "quobyte": (_quobyte, *_needs("volume")),
    "rbd": _needs("monitors", "image"),
    "scaleIO": _needs("gateway", "system", "volumeName"),
    "storageos": (*STORAGE_OS, _SECRET),
    "vsphereVolume": _needs("volumePath"),
}  # fmt: skip
"""The validation rules for each volume source field of the spec."""

DEFAULTS: Mapping[str, Mapping[str, Any]] = {
    "azureDisk": {
        "cachingMode": "ReadWrite", "kind": "Shared", "fsType": "ext4", "readOnly": False,
    },
    "hostPath": {"type": ""},
    "iscsi": {"iscsiInterface": "default"},
    "rbd": {"pool": "rbd", "user": "admin", "keyring": "/etc/ceph/keyring"},
    "scaleIO": {"storageMode": "ThinProvisioned", "fsType": "xfs"},
}  # fmt: skip


def validate_source(
    spec: Object, path: str, sources: Mapping[str, tuple[Rule, ...]] = SOURCES
) -> list[FieldError]:
    """Check that a volume has exactly one of the types in `sources`, and validate that source."""
    given = [field for field, found in spec.items() if field in sources and found is not None]
    if not given:
        return [FieldError.required(path, "must specify a volume type")]
    first, *others = given
    shown = "persistentDisk" if first == "gcePersistentDisk" else first
    errors = check(sources[first], spec[first], f"{path}.{shown}")
    return errors + [FieldError.forbidden(f"{path}.{field}", NOT_TWO) for field in others]
