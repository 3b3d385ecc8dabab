"""The function that makes a channel, and the order in which it looks for a cluster."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Literal, overload

import grpc
import grpc.aio

from podling.connect.access import Access, ChannelError
from podling.node import user_home

Source = str | os.PathLike[str] | None
Options = Mapping[str, int | str] | None


@overload
def grpc_channel(
    source: Source = None, *, aio: Literal[False] = False, options: Options = None
) -> grpc.Channel: ...
@overload
def grpc_channel(
    source: Source = None, *, aio: Literal[True], options: Options = None
) -> grpc.aio.Channel: ...
@overload
def grpc_channel(
    source: Source = None, *, aio: bool, options: Options = None
) -> grpc.Channel | grpc.aio.Channel: ...
def grpc_channel(
    source: Source = None, *, aio: bool = False, options: Options = None
) -> grpc.Channel | grpc.aio.Channel:
    """Return a channel to all healthy replicas of a cluster. Raises ChannelError.

    `source` is a cluster's directory or a kubeconfig. The default is the first of $KUBECONFIG,
    $PODLING_DIR, ~/.podling, the ServiceAccount of the pod that this runs in, and ~/.kube/config.
    With `aio`, the channel is for asyncio. `options` override its gRPC channel arguments.

    Unless the source is a directory, this blocks for up to ten seconds, to ask the server for the
    addresses of the replicas.

    The channel repeats no call that a server may have received. A call fails with UNAVAILABLE if
    its replica is lost, or if there is no quorum.
    """
    access = _find() if source is None else _open(source)
    make = grpc.aio.secure_channel if aio else grpc.secure_channel
    arguments = [*(access.options() | dict(options or {})).items()]
    return make(access.target, access.credentials(), arguments)


def _find() -> Access:
    if listed := [each for each in os.environ.get("KUBECONFIG", "").split(os.pathsep) if each]:
        return _open(next(filter(os.path.exists, listed), listed[0]))
    # This comes before the pod, since Podling itself may be running in a pod of another cluster.
    if directory := os.environ.get("PODLING_DIR") or _usual_directory():
        return _open(directory)
    if os.environ.get("KUBERNETES_SERVICE_HOST"):
        from podling.connect import pods

        return pods.access(os.environ)
    if os.path.exists(usual := os.path.expanduser("~/.kube/config")):
        return _open(usual)
    raise ChannelError(
        "found no cluster: $KUBECONFIG and $PODLING_DIR are not set, this is not a pod, and there "
        "is none in ~/.podling or ~/.kube/config; make one with: podling up"
    )


def _usual_directory() -> Path | None:
    """Return the directory that `podling up` uses by default, if it has a cluster."""
    root = user_home.own(".podling")
    if root is None and user_home.is_private(home := user_home.substitute()):
        root = home / ".podling"
    return root if root and os.path.exists(root / "cluster.yaml") else None


def _open(source: str | os.PathLike[str]) -> Access:
    """Each kind of source takes some time to import, and a program needs only one."""
    if not os.fspath(source):
        raise ChannelError("the path of the cluster's directory or kubeconfig is empty")
    path = Path(os.path.abspath(os.path.expanduser(source)))
    if os.path.isdir(path):
        from podling.connect import directories

        return directories.access(path)
    try:
        path.stat()
    except OSError as error:
        raise ChannelError(f"no cluster or kubeconfig at {path}: {error.strerror}") from None
    from podling.connect import kubeconfigs

    return kubeconfigs.access(path)
