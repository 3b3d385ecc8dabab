"""The storage system behind the tests' driver: a directory that all its instances share.

Everything is in files, so a test can inspect drivers that run in pods, and give them faults.
"""

import contextlib
import fcntl
import hashlib
import json
import re
import shutil
from pathlib import Path

from grpc import StatusCode

GIB = 1 << 30


class Refusal(Exception):
    """An error response to a request that the caller was entitled to make."""

    def __init__(self, code, message):
        super().__init__(message)
        self.code = code


class Violation(Refusal):
    """An error response to a request that breaks the specification."""


def require(request, *fields):
    for field in fields:
        value = getattr(request, field)
        if not (request.HasField(field) if hasattr(value, "ListFields") else value):
            raise Violation(StatusCode.INVALID_ARGUMENT, f"{field} is required")


def access_of(capability):
    """Return the access type and the name of the access mode in a VolumeCapability."""
    kind, mode = capability.WhichOneof("access_type"), capability.access_mode.mode
    if not kind or not mode:
        raise Violation(StatusCode.INVALID_ARGUMENT, "an access type and mode are required")
    return kind, capability.AccessMode.Mode.Name(mode)


def publish_context(volume_id, node_id):
    return {"device": f"{volume_id}@{node_id}"}


class Storage:
    """With `provisioned`, only CreateVolume makes volumes. Otherwise, any ID names one."""

    def __init__(self, directory, *, provisioned=False):
        self.directory = Path(directory)
        self._provisioned = provisioned
        (self.directory / "volumes").mkdir(parents=True, exist_ok=True)

    def read(self):
        try:
            return json.loads((self.directory / "state.json").read_text())
        except FileNotFoundError:
            return {"volumes": {}, "nodes": {}, "faults": [], "violations": []}

    @contextlib.contextmanager
    def change(self):
        """Yield the state, and store it unless the block raises."""
        with (self.directory / "lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            state = self.read()
            yield state
            (self.directory / "state.new").write_text(json.dumps(state))
            (self.directory / "state.new").replace(self.directory / "state.json")

    @property
    def volumes(self):
        """Each volume by ID. `attached`, `staged` and `published` are by node ID."""
        return self.read()["volumes"]

    @property
    def violations(self):
        return self.read()["violations"]

    def note_violation(self, text):
        with self.change() as state:
            state["violations"].append(text)

    def note_call(self, node_id, method, volume_id, code):
        with (self.directory / "calls").open("a") as calls:
            calls.write(json.dumps([node_id, method, volume_id, code]) + "\n")

    def history(self):
        """Return (node ID, method, volume ID, code) of each finished call about a volume."""
        path = self.directory / "calls"
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return [tuple(json.loads(line)) for line in lines]

    def path(self, volume_id):
        """Return the directory with a volume's files."""
        plain = re.fullmatch(r"\w[\w.-]*", volume_id)
        name = volume_id if plain else hashlib.sha256(volume_id.encode()).hexdigest()
        return self.directory / "volumes" / name

    def add(self, state, volume_id, size=GIB, **fields):
        self.path(volume_id).mkdir(exist_ok=True)
        empty = {"attached": {}, "staged": {}, "published": {}, "mutable": {}}
        return state["volumes"].setdefault(volume_id, {"size": size} | empty | fields)

    def find(self, state, volume_id):
        if volume_id in state["volumes"]:
            return state["volumes"][volume_id]
        if self._provisioned:
            raise Refusal(StatusCode.NOT_FOUND, f"there is no volume {volume_id}")
        return self.add(state, volume_id)

    def remove(self, state, volume_id):
        del state["volumes"][volume_id]
        shutil.rmtree(self.path(volume_id))

    def attach(self, state, volume_id, node_id, mode):
        """Attach a volume in an access mode, and return its publish context."""
        attached = self.find(state, volume_id)["attached"]
        if node_id not in state["nodes"]:
            raise Refusal(StatusCode.NOT_FOUND, f"there is no node {node_id}")
        if attached.get(node_id, mode) != mode:
            raise Violation(StatusCode.ALREADY_EXISTS, f"it is attached as {attached[node_id]}")
        others = sorted(attached.keys() - {node_id})
        if others and not mode.startswith("MULTI_NODE"):
            raise Violation(StatusCode.FAILED_PRECONDITION, f"it is attached to {others[0]}")
        count = sum(node_id in volume["attached"] for volume in state["volumes"].values())
        if node_id not in attached and 0 < state["nodes"][node_id]["limit"] <= count:
            raise Refusal(StatusCode.RESOURCE_EXHAUSTED, f"{node_id} has {count} volumes")
        attached[node_id] = mode
        return publish_context(volume_id, node_id)

    def detach(self, state, volume_id, node_id):
        """Detach a volume from a node, or from all if `node_id` is empty."""
        volume = state["volumes"].get(volume_id, {"attached": {}})
        for node in [node for node in volume["attached"] if node_id in ("", node)]:
            if node in volume["staged"] or node in volume["published"]:
                raise Violation(StatusCode.FAILED_PRECONDITION, f"it is in use on {node}")
            del volume["attached"][node]

    def hang(self, method, volume_id="", *, node_id=""):
        """Make calls wait until `release`. An empty ID matches every volume or node."""
        self._add_fault(method, volume_id, node_id, effect="hang", times=1)

    def fail(
        self, method, volume_id="", *, node_id="", code=StatusCode.INTERNAL, times=1, after=False
    ):
        """Make the next calls fail. With `after`, they do their work first."""
        effect = "after" if after else "before"
        self._add_fault(method, volume_id, node_id, effect=effect, times=times, code=code.name)

    def release(self, method=""):
        """End the faults of a method, or all. Calls that hang go on."""
        with self.change() as state:
            state["faults"] = [f for f in state["faults"] if method not in ("", f["method"])]

    def _add_fault(self, method, volume_id, node_id, **fault):
        with self.change() as state:
            state["faults"].append({"method": method, "volume": volume_id, "node": node_id} | fault)

    def hangs(self, method, volume_id, node_id):
        return bool(_fault(self.read(), "hang", method, volume_id, node_id))

    def raise_fault(self, effect, method, volume_id, node_id):
        if not _fault(self.read(), effect, method, volume_id, node_id):
            return
        with self.change() as state:
            if not (fault := _fault(state, effect, method, volume_id, node_id)):
                return
            fault["times"] -= 1
        raise Refusal(StatusCode[fault["code"]], f"the test makes {method} fail")


def _fault(state, effect, method, volume_id, node_id):
    for fault in state["faults"]:
        if (
            (fault["effect"], fault["method"]) == (effect, method)
            and fault["times"] > 0
            and fault["volume"] in ("", volume_id)
            and fault["node"] in ("", node_id)
        ):
            return fault
    return None
