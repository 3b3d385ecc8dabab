"""The files by which a node records pods that have volumes."""

import dataclasses

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri.record_files import RecordFiles
from podling.node.runtime.cri.records import SandboxRecord
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.process_files import ProcessFiles
from podling.node.runtime.shim.protocol import ProcessRecord

A, B = "local.podling.io/node-1/a", "local.podling.io/node-1/b"


def mount(layout, uid, folder, node="node-1"):
    (layout.volumes / folder).mkdir(parents=True, exist_ok=True)
    (links := layout.data(node) / f"kubelet/pods/{uid}/volumes").mkdir(parents=True, exist_ok=True)
    (links / f"{folder[-1]}-link").symlink_to(layout.volumes / folder)
    (links / "config").mkdir(exist_ok=True)


def record(layout, uid, process, **changes):
    """Make a process the container `UID-app` of a pod that has the volume A."""
    mount(layout, uid, A)
    files = RecordFiles(layout.data("node-1") / "runtime")
    files.folder(uid).mkdir(parents=True)
    files.save_sandbox(SandboxRecord(uid, cri.PodSandboxConfig(metadata={"uid": uid}), 0, ()))
    files.record_path(uid, f"{uid}-app").touch()
    (shim := ProcessFiles(layout.shim_state("node-1"))).prepare()
    began = process_table.stat(process.pid).start_ticks, process_table.boot_id()
    shim.save(dataclasses.replace(ProcessRecord(f"{uid}-app", process.pid, *began, 1), **changes))
