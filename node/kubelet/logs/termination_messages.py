"""Termination messages: the file that a container writes at its `terminationMessagePath`.

    ROOT/pods/UID/containers/NAME/ATTEMPT     mounted there, and read when the container ends

If a failed container leaves no message, the end of its log is used, if its policy says so. Source,
also of the limits: Kubernetes documentation, "Determine the Reason for Pod Failure".
"""

import contextlib
import os
from dataclasses import replace
from pathlib import Path
from typing import Final

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.logs import log_lines, log_reader
from podling.node.kubelet.logs.log_lines import LogFilter, LogOptions
from podling.node.kubelet.planning import pod_spec
from podling.node.kubelet.planning.runtime_status import Container, PodRuntime

FILE_LIMIT: Final = 4096
"""The longest termination message of one container, in bytes."""
POD_LIMIT: Final = 12 * 1024
"""The limit on the termination messages of all containers in a pod, in bytes."""
LOG_LIMIT: Final = 2048
LOG_LINES: Final = 80


class TerminationMessages:
    """Creates and reads the termination message files below `root`. Calls block briefly."""

    def __init__(self, root: Path) -> None:
        self._root = root / "pods"

    def mount(self, pod: Object, spec: Object, attempt: int) -> list[cri.Mount]:
        """Create the message file of a new container, and return its mount. Raises OSError."""
        target = spec.get("terminationMessagePath")
        if not target:
            return []
        path = self._path(meta.uid(pod), spec["name"], attempt)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        path.write_bytes(b"")
        path.chmod(0o666)  # for any user of the container
        return [cri.Mount(container_path=target, host_path=str(path))]

    def add_to(self, pod: Object, runtime: PodRuntime) -> PodRuntime:
        """Return `runtime` with termination messages added to the containers that have ended."""
        specs = pod_spec.by_name(pod)
        share = POD_LIMIT // max(1, len(list(pod_spec.all_containers(pod))))
        containers = tuple(
            replace(each, message=self._read(pod, specs.get(each.name, {}), each, share))
            if each.ended and not each.message
            else each
            for each in runtime.containers
        )
        return replace(runtime, containers=containers)

    def discard_empty(self, uid: str) -> None:
        """Remove the files in which a finished pod has left no message."""
        top = self._root / uid / "containers"
        for path in (*top.glob("*/*"), *top.glob("*"), top):
            with contextlib.suppress(OSError):
                if path.is_dir():
                    path.rmdir()
                elif not path.stat().st_size:
                    path.unlink()

    def _read(self, pod: Object, spec: Object, container: Container, share: int) -> str:
        path = self._path(meta.uid(pod), container.name, container.attempt)
        try:
            with path.open("rb") as file:
                file.seek(max(0, os.fstat(file.fileno()).st_size - FILE_LIMIT))
                message = file.read(FILE_LIMIT)
        except OSError:
            message = b""
        policy = spec.get("terminationMessagePolicy")
        if not message and container.exit_code and policy == "FallbackToLogsOnError":
            message = end_of_log(Path(container.log_path))
        return message[:share].decode(errors="replace")

    def _path(self, uid: str, name: str, attempt: int) -> Path:
        return self._root / uid / "containers" / name / str(attempt)


def end_of_log(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            size = os.fstat(file.fileno()).st_size
            file.seek(log_reader.tail_offset(file, LOG_LINES, size))
            records, _ = log_lines.split(file.read())
    except OSError:
        return b""
    wanted = LogFilter(LogOptions())
    return b"".join(wanted.text_of(record) for record in records)[-LOG_LIMIT:]
