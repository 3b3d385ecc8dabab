"""Reads a pod's compose annotations, and turns them into notes for the runtime. Pure.

Every function raises MissingReferenceError for a malformed value.
"""

import json
import posixpath
import re
from collections.abc import Mapping
from typing import Final

from podling.kube.objects import compose_annotations as names
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers.references import MissingReferenceError

LIMITS: Final = (
    "cpu", "fsize", "data", "stack", "core", "rss", "nproc", "nofile", "memlock", "as", "locks",
    "sigpending", "msgqueue", "nice", "rtprio", "rttime",
)  # fmt: skip
"""The resource limits, in the order of their numbers in Linux."""
UNLIMITED: Final = -1
_FLAGS: Final = {
    names.CODE_READ_ONLY: container_notes.CODE_READ_ONLY,
    names.MAY_COMPLETE: container_notes.MAY_COMPLETE,
    names.SIGNAL_ALL: container_notes.SIGNAL_ALL,
}
_OF_THE_SYSTEM: Final = re.compile(r"/|/(dev|proc|sys)(/.*)?|/etc|/usr|(/usr)?/(s?bin|lib|lib64)")
_ACCOUNT: Final = r"(\d{1,9}|[A-Za-z_][\w.-]*)"
_LIMIT: Final = re.compile(r"(\w+)=(-1|\d{1,18})(?::(-1|\d{1,18}))?", re.ASCII)


def notes(pod: Object) -> dict[str, str]:
    """Return the annotations that each container of the pod gets in the runtime."""
    given = meta.annotations(pod)
    found = {}
    for name, note in _FLAGS.items():
        if given.get(name, "false") not in ("true", "false"):
            raise _malformed(pod, name, '"true" or "false"')
        if given.get(name) == "true":
            found[note] = "true"
    if names.CODE_AT in given:
        path = found[container_notes.CODE_AT] = _normal(given[names.CODE_AT])
        if not path or _OF_THE_SYSTEM.fullmatch(path):
            raise _malformed(pod, names.CODE_AT, "an absolute path that the system does not need")
    if names.FILL_VOLUMES in given:
        found[container_notes.FILL_VOLUMES] = json.dumps(_sources(pod))
    if limits := ulimits(pod):
        rows = [(LIMITS.index(name), *pair) for name, pair in limits.items()]
        found[container_notes.ULIMITS] = json.dumps(rows)
    return found


def keeps_files(pod: Object) -> bool:
    """Whether a container's next start finds what it wrote. Each compose service has own names."""
    return names.OWN_NAMES in meta.annotations(pod) and pod["spec"].get("restartPolicy") != "Never"


def needing_own_runtime(pod: Object) -> list[str]:
    """Return the pod's annotations that another runtime would ignore."""
    wanted = (
        names.CODE_AT,
        names.CODE_READ_ONLY,
        names.FILL_VOLUMES,
        names.SIGNAL_ALL,
        names.ULIMITS,
    )
    return [name for name in wanted if meta.annotations(pod).get(name, "false") != "false"]


def own_names(pod: Object) -> list[str]:
    """Return the host names that lead to the pod itself."""
    found = _items(pod, names.OWN_NAMES)
    if not all(re.fullmatch(r"\w[\w.-]*", each, re.ASCII) for each in found):
        raise _malformed(pod, names.OWN_NAMES, "host names with commas between them")
    return found


def user(pod: Object) -> str:
    """Return `USER` or `USER:GROUP`, each a name or a number, or "" for the image's own."""
    text = meta.annotations(pod).get(names.USER, "")
    if text and not re.fullmatch(f"{_ACCOUNT}(:{_ACCOUNT})?", text, re.ASCII):
        raise _malformed(pod, names.USER, "USER or USER:GROUP")
    return text


def with_user(pod: Object, image: cri.Image) -> cri.Image:
    """Return the image as if it named the pod's user, so that `runAsNonRoot` judges that one."""
    name = user(pod).partition(":")[0]
    if name.isdecimal():
        return cri.Image(id=image.id, uid=cri.Int64Value(value=int(name)))
    return cri.Image(id=image.id, username=name) if name else image


def ulimits(pod: Object) -> dict[str, tuple[int, int]]:
    """Return the soft and the hard value of each limit."""
    found = {}
    for item in _items(pod, names.ULIMITS):
        match = _LIMIT.fullmatch(item)
        if not match or match[1] not in LIMITS:
            raise _malformed(pod, names.ULIMITS, "a list such as nofile=1024:65535,memlock=-1:-1")
        soft, hard = found[match[1]] = int(match[2]), int(match[3] or match[2])
        if _exceeds(soft, hard):
            raise _malformed(pod, names.ULIMITS, "limits whose soft value is at most the hard one")
    return found


def capped(pod: Object, of_node: Mapping[str, int]) -> str:
    """Say which of the pod's limits are above the node's hard ones, or return ""."""
    over = [name for name, (_, hard) in ulimits(pod).items() if _exceeds(hard, of_node[name])]
    listed = ", ".join(f"{name}={of_node[name]}" for name in over)
    return listed and f"The container's ulimits are capped at the node's own: {listed}"


def _exceeds(value: int, limit: int) -> bool:
    return limit != UNLIMITED and (value == UNLIMITED or value > limit)


def _sources(pod: Object) -> dict[str, str]:
    try:
        given = json.loads(meta.annotations(pod)[names.FILL_VOLUMES])
    except ValueError, RecursionError:
        given = None
    if not isinstance(given, dict) or not all(map(_normal, (*given, *given.values()))):
        raise _malformed(pod, names.FILL_VOLUMES, "a JSON object of absolute paths")
    return {_normal(target): _normal(source) for target, source in given.items()}


def _normal(path: object) -> str:
    """Return an absolute path in its shortest form, or "" for anything else."""
    if not isinstance(path, str) or not path.startswith("/") or not path.isprintable():
        return ""
    return posixpath.normpath(f"/{path.lstrip('/')}")


def _items(pod: Object, name: str) -> list[str]:
    return [*filter(None, map(str.strip, meta.annotations(pod).get(name, "").split(",")))]


def _malformed(pod: Object, name: str, wanted: str) -> MissingReferenceError:
    value = meta.annotations(pod)[name][:200]
    return MissingReferenceError(f"the annotation {name} must be {wanted}, not {value!r}")
