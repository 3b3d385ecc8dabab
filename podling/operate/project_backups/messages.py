"""The requests below `/podling/v1/projects/NAMESPACE/backup`.

    GET    (that path)                    frames of `Part`, which end with `Done` or `Problem`
    POST   saved                          the `Header` of a file that is on disk now
    POST   places                         a list of claims, answered by the node for each
    PUT    uploads/DIGEST?nodes=&offset=  a part of a file, answered by the size on all nodes
    DELETE uploads?nodes=                 removes what was uploaded
    POST   volumes                        a `Fill`, answered by spaces and then a `Filled`
    POST   switch                         an `Exchange`
    GET    switch                         whether a switch is under way

The uploads are on the machines that get the volumes, so any replica can take the next request.
"""

from typing import Annotated, Final

import msgspec

from podling.cluster import project_api
from podling.kube.objects.project_code import BACKUP

BYTES_MAX: Final = 1 << 40
"""The limit of a backup's uncompressed size, and of the size of each file in it."""
VOLUMES_MAX: Final = 200

Name = Annotated[str, msgspec.Meta(pattern=r"\A[a-z0-9][-.a-z0-9]{0,252}\Z")]
Bytes = Annotated[int, msgspec.Meta(ge=0, le=BYTES_MAX)]


def path(project: str, *rest: str) -> str:
    return project_api.path(project, BACKUP, *rest)


class SavedVolume(msgspec.Struct, frozen=True):
    volume: Name
    """The PersistentVolume that was read."""
    sets_password: bool = False


class Header(msgspec.Struct, frozen=True):
    project: Name
    namespace_uid: str
    time: Annotated[float, msgspec.Meta(ge=0, le=1e11)]
    """The Unix time at which the backup began."""
    volumes: Annotated[dict[Name, SavedVolume], msgspec.Meta(max_length=VOLUMES_MAX)]
    """The volumes, by the names of their claims."""


class Part(msgspec.Struct, array_like=True, tag=True, frozen=True):
    data: bytes


class Done(msgspec.Struct, array_like=True, tag=True, frozen=True):
    header: Header


class Problem(msgspec.Struct, array_like=True, tag=True, frozen=True):
    text: str


class Fill(msgspec.Struct, frozen=True):
    """Asks for new volumes from an uploaded file."""

    digest: str
    sizes: Annotated[dict[Name, Bytes], msgspec.Meta(min_length=1, max_length=VOLUMES_MAX)]
    """The bytes of data that the file has for each wanted claim. No more are written."""
    sets_password: frozenset[str] = frozenset()
    sources: dict[Name, Name] = {}
    """The name that a claim's volume has in the file, by default the same."""


class Filled(msgspec.Struct, frozen=True):
    volumes: dict[str, str] = {}
    """The new PersistentVolume for each claim."""
    problem: str = ""


class Exchange(msgspec.Struct, frozen=True):
    """Asks that deleted volumes take the places of those that their claims have now."""

    volumes: Annotated[frozenset[str], msgspec.Meta(min_length=1, max_length=VOLUMES_MAX)]
    clients: frozenset[str] = frozenset()
    """The Deployments to stop, and to start after the others that mount the claims."""


class Target(msgspec.Struct, frozen=True):
    folder: str
    """The directory to create."""
    size: int
    present: str = ""
    """The directory that the claim has now."""


class Order(msgspec.Struct, frozen=True):
    """The part of a `Fill` that the API server gives to one machine."""

    namespace_uid: str
    digest: str
    targets: dict[str, Target]
    """By the names in the file."""
