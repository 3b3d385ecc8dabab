"""Holds the containers' log files open during a round, because they are deleted with their pods."""

import contextlib
import os
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from podling.cluster.layout import Layout
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.node.kubelet.logs import log_lines
from podling.tools.drill import workloads

FILES_MAX = 200
BYTES_MAX = 256 << 10


class PodLogs:
    """The open log files. Each file offset stays at the start of this round's output."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._files: dict[tuple[str, Path], int] = {}

    def open(self, pods: Iterable[Object], whence: int = os.SEEK_SET) -> None:
        for pod in filter(workloads.owner, pods):
            uid = meta.uid(pod)
            logs = self._layout.data(pod_state.node_name(pod)) / "log/pods"
            directory = logs / f"{meta.namespace(pod)}_{meta.name(pod)}_{uid}"
            with contextlib.suppress(OSError):
                for path in directory.glob("*/*.log"):
                    if (uid, path) not in self._files and len(self._files) < FILES_MAX:
                        self._files[uid, path] = os.open(path, os.O_RDONLY)
                        os.lseek(self._files[uid, path], 0, whence)

    def read(self) -> dict[tuple[str, str], str]:
        """Return the whole lines at the end of each log, by the pod's UID and the container."""
        texts: dict[tuple[str, str], str] = defaultdict(str)
        for (uid, path), file in self._files.items():
            first = os.lseek(file, 0, os.SEEK_CUR)
            start = max(first, os.fstat(file).st_size - BYTES_MAX)
            records, _ = log_lines.split(os.pread(file, BYTES_MAX, start))
            text = b"".join(map(log_lines.LogFilter(log_lines.LogOptions()).text_of, records))
            if start > first:  # A secret that is cut in two would not be recognized.
                text = text.partition(b"\n")[2]
            texts[uid, path.parent.name] += text.decode(errors="replace")
        return texts

    def close(self) -> None:
        while self._files:
            os.close(self._files.popitem()[1])
