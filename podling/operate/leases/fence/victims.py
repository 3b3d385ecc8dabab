"""Finds and kills the processes of the pods that have a volume, from the files of their node."""

import contextlib
import json
import os
from pathlib import Path
from typing import Final

from podling.node.runtime.shim import container_processes, process_table
from podling.node.runtime.shim.process_files import ProcessFiles, StateError
from podling.node.runtime.shim.process_table import Stat

WAIT_SECONDS: Final = 1.0


class Victims:
    """The processes of the pods that have a volume's directory. Its methods raise OSError."""

    def __init__(self, node: Path, folder: str) -> None:
        """`node` is the data directory of the volume's node."""
        self._node, self._folder = node, folder
        self._shims: set[int] = set()
        self._seen: object = None
        self._roots: list[int] = []

    def pods(self) -> set[str]:
        """Return the UIDs of the pods, whether they run or not."""
        found = set()
        for link in self._node.glob("kubelet/pods/*/volumes/*"):
            with contextlib.suppress(OSError):
                if os.readlink(link).endswith(f"/{self._folder}"):
                    found.add(link.parts[-3])
        return found

    def processes(self) -> set[int]:
        """Return the IDs. The containers are sought only if the shim's children have changed."""
        children = [process_table.children_of_all_threads(each) for each in sorted(self._shims)]
        present = children, self._records()
        if present != self._seen:
            found = {each.pid: each for each in self._find()}
            roots = [each for each in found.values() if each.parent not in found]
            self._roots, self._shims = [each.pid for each in roots], {e.parent for e in roots}
            self._seen = present
        return {pid for root in self._roots for pid in (root, *process_table.descendants(root))}

    def kill(self) -> bool:
        """Kill the processes, and return whether there were any. Some may not have ended yet."""
        found = [each for each in self._find() if each.state != "Z" or each.threads > 1]
        for ending in process_table.kill_all(found):
            process_table.wait_ended([ending], WAIT_SECONDS)
        return bool(found)

    def _records(self) -> set[tuple[str, int]]:
        try:
            with os.scandir(self._node / "shim" / "processes") as entries:
                return {(each.name, each.inode()) for each in entries}
        except FileNotFoundError:
            return set()

    def _find(self) -> list[Stat]:
        if not (pods := self.pods()):
            return []
        containers = set()
        for path in self._node.glob("runtime/sandboxes/*/container-*.json"):
            with contextlib.suppress(FileNotFoundError, ValueError):
                record = json.loads(path.read_bytes())
                if any(f"_{uid}/" in record["log_path"] for uid in pods):
                    containers.add(record["id"])
        try:
            records = ProcessFiles(self._node / "shim").load()
        except StateError as error:
            raise OSError(str(error)) from None
        running = [each for each in records if each.id in containers and not each.finished_at]
        return container_processes.below(running)
