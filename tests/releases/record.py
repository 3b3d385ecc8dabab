"""Records a release: its public surface, and a small cluster directory that it has written.

    python -m tests.releases.record COMMIT VENV

VENV has that release installed, with pytest and the extra `kubectl`. Run this as an ordinary user,
so that every user can open the cluster. Its keys are made for this fixture and protect nothing.
Add by hand the `machines.json` of `podling up --advertise 192.168.77.1 --name vm1`.
"""

import json
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.node.images import made_images
from tests.releases import surface

HERE = Path(__file__).parent
NETWORK = "127.255"
"""No new cluster takes this network, so the recorded one collides with no other test's."""
KINDS = "configmaps,secrets,services,deployments,replicasets,pods"


class Release:
    """Runs the command line of a release on one cluster."""

    def __init__(self, venv: Path, root: Path) -> None:
        self._command = [venv / "bin" / "podling", "--dir", root]

    def __call__(self, *arguments: object) -> str:
        return subprocess.check_output([*self._command, *map(str, arguments)], text=True)


def record(commit: str, venv: Path, scratch: Path) -> None:
    target, root = HERE / commit, scratch / "cluster"
    target.mkdir(exist_ok=True)
    lines = subprocess.check_output([venv / "bin" / "python", "-I", surface.__file__], text=True)
    podling = Release(venv, root)
    _make(podling, root)
    try:
        _fill(podling, lines, scratch)
        status = json.loads(podling("status", "-o", "json"))
        listed = json.loads(podling("kubectl", "get", KINDS, "-n", "kept", "-o", "json"))["items"]
        if "command podling backup\n" in lines:
            podling("backup", target.absolute() / "backup.tar.gz")
    finally:
        podling("down")
    keys = "".join(f"{line}\n" for line in surface.json_keys(status, "status"))
    (target / "surface.txt").write_text(lines + keys)
    uids = {
        f"{each['kind']}/{each['metadata']['name']}": each["metadata"]["uid"] for each in listed
    }
    (target / "uids.json").write_text(json.dumps(uids, indent=2) + "\n")
    with tarfile.open(target / "cluster.tar.gz", "w:gz") as archive:
        archive.add(root, ".", filter=_anonymous)


def _make(podling: Release, root: Path) -> None:
    """The release chooses the network, so it is changed before the cluster has any data."""
    podling("up", "--replicas=1", "--nodes=1")
    podling("down")
    for name in ("data", "pki"):
        shutil.rmtree(root / name)
        (root / name).mkdir(mode=0o700)
    (root / "kubeconfig").unlink()
    text = re.sub(r"127\.\d+(?=\.\d+\.\d)", NETWORK, (root / "cluster.yaml").read_text())
    (root / "cluster.yaml").write_text(text.replace("established: true", "established: false"))
    podling("up")


def _fill(podling: Release, offered: str, scratch: Path) -> None:
    verb = "map" if "command podling image map\n" in offered else "add"
    podling("image", verb, "keeper:1", "--", "sleep", "100000")
    if "command podling image load\n" in offered:
        image = made_images.image([made_images.layer({"note": b"kept"})])
        made_images.write_layout(scratch / "layout", {"example.com/loaded:1": image})
        podling("image", "load", scratch / "layout")
    podling("kubectl", "create", "namespace", "kept")
    kubectl = ("kubectl", "--namespace=kept")
    podling(*kubectl, "wait", "--for=create", "serviceaccount/default")
    podling(*kubectl, "apply", "-f", HERE / "objects.yaml")
    podling(*kubectl, "rollout", "status", "deployment/keeper")
    podling(*kubectl, "wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/finished")
    podling(*kubectl, "wait", "--for=condition=Ready", "pod/scratch")


def _anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    # An overlay's work directory is the kernel's, and not even its owner can read it.
    if member.name.startswith("./logs/") or member.name.endswith(".work") or member.isdev():
        return None
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        record(sys.argv[1], Path(sys.argv[2]), Path(directory))
