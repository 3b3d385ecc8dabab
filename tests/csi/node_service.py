"""The Node service of the tests' driver. Each method gets the storage's state and the request."""

import ctypes
import os
import re
from pathlib import Path

from grpc import StatusCode

from tests.csi.storage import Refusal, Violation, access_of, publish_context, require

STAGE = "STAGE_UNSTAGE_VOLUME"
EPHEMERAL = "csi.storage.k8s.io/ephemeral"
INODES = 1000
MS_RDONLY, MS_REMOUNT, MS_BIND = 1, 32, 4096

_libc = ctypes.CDLL(None, use_errno=True)


class NodeService:
    def __init__(self, storage, options):
        self._storage = storage
        self._options = options
        self._node = options.node_id

    def NodeGetInfo(self, state, request):
        state["nodes"][self._node] = {"limit": self._options.max_volumes}
        topology = {"segments": self._options.topology} if self._options.topology else None
        return {
            "node_id": self._node,
            "max_volumes_per_node": self._options.max_volumes,
            "accessible_topology": topology,
        }

    def NodeGetCapabilities(self, state, request):
        return {"capabilities": [{"rpc": {"type": name}} for name in self._options.capabilities]}

    def NodeStageVolume(self, state, request):
        self._needs(STAGE)
        require(request, "volume_id", "staging_target_path", "volume_capability")
        wanted = {"path": request.staging_target_path, "access": self._access(request)}
        volume = self._storage.find(state, request.volume_id)
        self._check_attachment(volume, request)
        if not Path(wanted["path"]).is_absolute() or not Path(wanted["path"]).is_dir():
            raise _out_of_order(f"{wanted['path']} is not a directory")
        staged = volume["staged"].setdefault(self._node, wanted)
        if staged["path"] != wanted["path"]:
            raise _out_of_order(f"it is already staged at {staged['path']}")
        if staged != wanted:
            raise Violation(StatusCode.ALREADY_EXISTS, f"it is staged as {staged['access']}")
        self._connect(self._storage.path(request.volume_id), self._staged_at(wanted["path"]))

    def NodeUnstageVolume(self, state, request):
        self._needs(STAGE)
        require(request, "volume_id", "staging_target_path")
        volume = self._storage.find(state, request.volume_id)
        if volume["staged"].get(self._node, {}).get("path") != request.staging_target_path:
            return
        if targets := volume["published"].get(self._node):
            raise _out_of_order(f"it is still published at {sorted(targets)}")
        _disconnect(self._staged_at(request.staging_target_path))
        del volume["staged"][self._node]

    def NodePublishVolume(self, state, request):
        require(request, "volume_id", "target_path", "volume_capability")
        wanted = {"access": self._access(request), "readonly": request.readonly}
        target, source = Path(request.target_path), self._storage.path(request.volume_id)
        if request.volume_context.get(EPHEMERAL) == "true":
            volume = self._storage.add(state, request.volume_id, ephemeral=True)
        else:
            volume = self._storage.find(state, request.volume_id)
            self._check_attachment(volume, request)
            self._check_staging(volume, request)
        if not target.is_absolute() or not target.parent.is_dir():
            raise _out_of_order(f"{target.parent} is not a directory")
        targets = volume["published"].setdefault(self._node, {})
        if targets.setdefault(request.target_path, wanted) != wanted:
            raise Violation(StatusCode.ALREADY_EXISTS, f"it is published otherwise at {target}")
        # Kubernetes shares a SINGLE_NODE_WRITER volume among the pods of a node, as drivers expect.
        if len(targets) > 1 and "SINGLE_NODE_SINGLE_WRITER" in wanted["access"]:
            raise _out_of_order("it is already published for its single writer")
        if "block" in wanted["access"]:
            source /= "disk"
            source.touch()
        self._connect(source, target, request.readonly)

    def NodeUnpublishVolume(self, state, request):
        require(request, "volume_id", "target_path")
        # An ephemeral volume is gone by the time that this call is repeated.
        volume = state["volumes"].get(request.volume_id, {"published": {}})
        targets = volume["published"].get(self._node, {})
        if targets.pop(request.target_path, None) is None:
            return
        target = Path(request.target_path)
        _disconnect(target)
        if target.is_dir():
            target.rmdir()
        target.unlink(missing_ok=True)
        if not targets:
            del volume["published"][self._node]
            if volume.get("ephemeral"):
                self._storage.remove(state, request.volume_id)

    def NodeGetVolumeStats(self, state, request):
        self._needs("GET_VOLUME_STATS", "VOLUME_CONDITION")
        volume = self._volume_at_path(state, request)
        files = list(self._storage.path(request.volume_id).rglob("*"))
        used = sum(file.stat().st_size for file in files if file.is_file())
        usage = [
            {"unit": unit, "total": total, "used": taken, "available": max(total - taken, 0)}
            for unit, total, taken in [
                ("BYTES", volume["size"], used),
                ("INODES", INODES, len(files)),
            ]
        ]
        if "VOLUME_CONDITION" not in self._options.capabilities:
            return {"usage": usage}
        trouble = volume.get("trouble")
        condition = {"abnormal": bool(trouble), "message": trouble or "The volume is healthy."}
        return {"usage": usage, "volume_condition": condition}

    def NodeExpandVolume(self, state, request):
        self._needs("EXPAND_VOLUME")
        volume = self._volume_at_path(state, request)
        volume["size"] = max(volume["size"], request.capacity_range.required_bytes)
        volume["expanded"] = request.capacity_range.required_bytes
        return {"capacity_bytes": request.capacity_range.required_bytes or volume["size"]}

    def reboot(self, state):
        """Undo all staging and publishing on this node, as a restart of its machine does."""
        for volume in state["volumes"].values():
            for target in volume["published"].pop(self._node, {}):
                _disconnect(Path(target))
            if staged := volume["staged"].pop(self._node, None):
                _disconnect(self._staged_at(staged["path"]))

    def _needs(self, *capabilities):
        if not set(capabilities) & set(self._options.capabilities):
            raise Violation(StatusCode.UNIMPLEMENTED, f"the driver lacks {capabilities[0]}")

    def _access(self, request):
        kind, mode = access_of(request.volume_capability)
        mount = request.volume_capability.mount
        if mode in ("SINGLE_NODE_SINGLE_WRITER", "SINGLE_NODE_MULTI_WRITER"):
            self._needs("SINGLE_NODE_MULTI_WRITER")
        if mount.volume_mount_group:
            self._needs("VOLUME_MOUNT_GROUP")
        return [kind, mode, mount.fs_type, *mount.mount_flags]

    def _check_attachment(self, volume, request):
        if not self._options.attach:
            return
        if self._node not in volume["attached"]:
            raise _out_of_order(f"it is not attached to {self._node}")
        if dict(request.publish_context) != publish_context(request.volume_id, self._node):
            raise Violation(StatusCode.INVALID_ARGUMENT, "publish_context is not the attachment's")

    def _check_staging(self, volume, request):
        if STAGE not in self._options.capabilities:
            return
        path = request.staging_target_path
        if volume["staged"].get(self._node, {}).get("path") != path:
            raise _out_of_order(f"it is not staged at {path!r}")
        if not _is_connected(self._staged_at(path)):
            raise _out_of_order(f"what was staged at {path} is gone")

    def _volume_at_path(self, state, request):
        require(request, "volume_id", "volume_path")
        volume = self._storage.find(state, request.volume_id)
        staged = volume["staged"].get(self._node, {}).get("path")
        if request.volume_path not in (staged, *volume["published"].get(self._node, {})):
            raise Refusal(StatusCode.NOT_FOUND, f"the volume is not at {request.volume_path}")
        return volume

    def _staged_at(self, path):
        return Path(path) if self._options.mounts else Path(path) / "volume"

    def _connect(self, source, target, readonly=False):
        if _is_connected(target):
            return
        if not self._options.mounts:
            if target.is_dir():
                target.rmdir()
            target.symlink_to(source)
            return
        if source.is_dir():
            target.mkdir(exist_ok=True)
        else:
            target.touch()
        _check(_libc.mount(bytes(source), bytes(target), None, MS_BIND, None), target)
        if readonly:
            flags = MS_BIND | MS_REMOUNT | MS_RDONLY
            _check(_libc.mount(None, bytes(target), None, flags, None), target)


def _out_of_order(message):
    return Violation(StatusCode.FAILED_PRECONDITION, message)


def _is_connected(path):
    if path.is_symlink():
        return True
    # A bind mount within one file system shows only in the mount table.
    escaped = re.sub(r"[ \t\n\\]", lambda match: f"\\{ord(match[0]):03o}", str(path.resolve()))
    table = Path("/proc/self/mountinfo").read_text().splitlines()
    return any(line.split()[4] == escaped for line in table)


def _disconnect(path):
    if path.is_symlink():
        path.unlink()
    elif _is_connected(path):
        _check(_libc.umount(bytes(path)), path)


def _check(result, path):
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(path))
