"""Records a release: what its manual shows, and a small cluster directory that it has written.

    python -m tests.releases.record COMMIT VENV

VENV has that release installed, with pytest and the extra `kubectl`. Run this as an ordinary user
without subordinate IDs, so that every user can open the cluster. Its keys are made for this fixture
and protect nothing. Use a new network namespace, or else the cluster records the ports of this
machine's servers, and a new UTS namespace with the host name `recorder`.
The manual is read from COMMIT, and its list replaces that of the release before.
Add by hand the `machines.json` of `podling up --advertise 192.168.77.1 --name vm1`, and the
output of `record_workloads.py`.
"""

import gzip
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from podling.cluster.waiting import wait_for
from tests.node.images import made_images
from tests.releases import manual, record_addresses, record_layers, record_marks, record_volumes

HERE = Path(__file__).parent
NETWORK = "127.255"
"""No new cluster takes this network, so the recorded one collides with no other test's."""
TWO_PORTS = f"{NETWORK}.1.200"
"""The address of a pod that binds both a moved port and its substitute."""
PASSPHRASE = "fixture"
KINDS = "configmaps,secrets,services,deployments,replicasets,pods"
SUBSTITUTE_LOG = "./logs/substitutes.1.jsonl"
PASSED_SCHEDULE = "1:error:create:secrets:default/shop-*:1"
FAILED_SCHEDULE = "1:lost-response:create:secrets:default/shop-*:1"
PRINT_VERSION = "import podling; print(podling.__version__)"
PRINT_DESCRIPTOR = """
import sys
from podling.controlplane.clusterpb import cluster_pb2
sys.stdout.buffer.write(cluster_pb2.DESCRIPTOR.serialized_pb)
"""


class Release:
    """Runs the command line of a release on one cluster."""

    def __init__(self, venv: Path, root: Path) -> None:
        self._command = [venv / "bin" / "podling", "--dir", root]
        self._environment = os.environ | {"HOME": str(root.parent / "home")}

    def __call__(self, *arguments: object) -> str:
        command = [*self._command, *map(str, arguments)]
        return subprocess.check_output(command, env=self._environment, text=True)


def record(commit: str, venv: Path, scratch: Path) -> None:
    target, root = HERE / commit, scratch / "cluster"
    target.mkdir(exist_ok=True)
    _list_manual(venv, target, scratch / "manual")
    descriptor = subprocess.check_output([venv / "bin" / "python", "-Ic", PRINT_DESCRIPTOR])
    (target / "cluster.descriptor").write_bytes(descriptor)
    (scratch / "home").mkdir()
    podling = Release(venv, root)
    _make(podling, root)
    try:
        _fill(podling, scratch)
        _run_unknown_image(podling)
        _use_other_formats(podling, target, scratch)
        _copy_view(root / "run/node-1.view", target)
        shutil.copy(root / "run/host.1.json", target)
        listed = json.loads(podling("kubectl", "get", KINDS, "-n", "kept", "-o", "json"))["items"]
        podling("backup", target.absolute() / "backup.tar.gz")
        (scratch / "passphrase").write_text(PASSPHRASE)
        encrypted = target.absolute() / "backup.tar.gz.enc"
        podling("backup", "--passphrase-file", scratch / "passphrase", encrypted)
    finally:
        podling("down")
    uids = {
        f"{each['kind']}/{each['metadata']['name']}": each["metadata"]["uid"] for each in listed
    }
    (target / "uids.json").write_text(json.dumps(uids, indent=2) + "\n")
    with tarfile.open(target / "cluster.tar.gz", "w:gz") as archive:
        archive.add(root, ".", filter=_anonymous)
    _store_addresses(venv, target, root)
    _store_leftovers(podling, venv, target, root)
    _store_layers(venv, target, scratch / "layers")
    _store_marks(venv, target, scratch / "marks")
    _explore(venv, target, scratch / "operator")


def _list_manual(venv: Path, target: Path, folder: Path) -> None:
    """The list begins with the release's version, by which the changelog knows it."""
    folder.mkdir()
    archive = subprocess.check_output(["git", "archive", target.name], cwd=HERE.parents[1])
    subprocess.run(["tar", "-xC", folder, *manual.PARTS], input=archive, check=True)
    version = subprocess.check_output([venv / "bin/python", "-Ic", PRINT_VERSION])
    lines = subprocess.check_output([venv / "bin/python", "-I", manual.__file__, folder])
    for earlier in HERE.glob("*/manual.txt"):
        earlier.unlink()
    (target / "manual.txt").write_bytes(version + lines)


def _store_leftovers(podling: Release, venv: Path, target: Path, root: Path) -> None:
    """Use the features that would disturb the archived cluster, and then purge it."""
    try:
        _drill(podling, target)
        _orphan(podling, target)
        podling("chaos", "kill", "--silent", "node-1")
        shutil.copy(root / "run/faults.json", target)
        volumes = root / "data/volumes"
        subprocess.check_call([venv / "bin" / "python", "-I", record_volumes.__file__, volumes])
    finally:
        podling("down", "--purge", "--keep-volumes")
    with tarfile.open(target / "leftovers.tar.gz", "w:gz") as archive:
        for name in ("cluster", "home/.local"):
            archive.add(root.parent / name, name, filter=_anonymous)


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
    with socket.create_server(("0.0.0.0", 8080)):  # This moves the port of the Service `keeper`.
        podling("up")


def _fill(podling: Release, scratch: Path) -> None:
    podling("image", "map", "keeper:1", "--", "sleep", "100000")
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


def _run_unknown_image(podling: Release) -> None:
    """The pod is deleted, so that only the log of substitutes can know of it later."""
    podling("up", "--substitutes=any")
    run = ("kubectl", "run", "unknown", "--image=unknown:1", "--restart=Never")
    podling(*run, "--command", "--", "true")
    podling("kubectl", "wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/unknown")
    podling("kubectl", "delete", "pod/unknown")


def _use_other_formats(podling: Release, target: Path, scratch: Path) -> None:
    """Write each format that a cluster has only once its feature is used."""
    for name in ("config.yaml", "image-policy.yaml"):
        shutil.copy(HERE / name, target / name)
    podling("up", "--config", target.absolute() / "config.yaml")
    podling("image", "map", "manager:1", "--user=65532", "--path=/manager", "--", "true")
    podling("image", "map", "greeter:1", "--env=GREETING=hello", "--", "true")
    (scratch / "shop").mkdir()
    podling("image", "map", "shop:1", "--project", scratch / "shop", "--writable", "--", "true")
    (scratch / "shop/note").write_text("kept")
    podling("image", "pack", "packed", "--project", scratch / "shop", "--path=/serve", "--", "true")
    podling("kubectl", "apply", "--namespace=kept", "-f", HERE / "network-policy.yaml")
    wait_for(lambda: any(scratch.glob("cluster/data/*/shim/packet-rules-*")), 60, lambda: "rules")
    podling("encryption", "rotate")  # `_make` has removed the first key.
    podling("snapshot", "save", "kept")
    podling("chaos", "api", "add", "fail", "--code=503", "--user=unlucky")
    podling("clock", "advance", "1h")


def _copy_view(view: Path, target: Path) -> None:
    """`podling down` removes a node's view, so the cluster's archive does not have it."""

    def is_complete() -> bool:
        return view.exists() and b"podSelector" in gzip.decompress(view.read_bytes())

    wait_for(is_complete, 60, lambda: "a view with the NetworkPolicy")
    shutil.copy(view, target)


def _drill(podling: Release, target: Path) -> None:
    """Only users write scenarios, so the release just shows that it runs this one."""
    podling("up")
    podling("kubectl", "create", "namespace", "drilled")
    podling("kubectl", "apply", "--namespace=drilled", "-f", HERE / "drilled.yaml")
    podling("kubectl", "rollout", "status", "--namespace=drilled", "deployment/web", "--timeout=2m")
    podling("chaos", "drill", "--file", shutil.copy(HERE / "drill.yaml", target))


def _store_addresses(venv: Path, target: Path, root: Path) -> None:
    """Archive the cluster's claim of its network, the ports of a pod, and a prepared relocation."""
    links = Path("/var/tmp").glob("podling-network-*")
    (claim,) = (each for each in links if os.path.realpath(each) == str(root / "cluster.yaml"))
    copy = root.with_name("relocated")
    copy.mkdir()
    subprocess.check_call(["tar", "-xzf", target / "cluster.tar.gz", "-C", copy])
    subprocess.check_call([venv / "bin/python", "-I", record_addresses.__file__, copy, TWO_PORTS])
    with tarfile.open(target / "addresses.tar.gz", "w:gz") as archive:
        archive.add(claim, f"claims/{claim.name}", filter=_anonymous)
        for name in (f"data/moved_ports.1/addresses.1/{TWO_PORTS}", "data/new_addresses.1"):
            archive.add(copy / name, name, filter=_anonymous)


def _orphan(podling: Release, target: Path) -> None:
    """Save the record of an owner that is orphaned while some dependents cannot be listed."""
    podling("kubectl", "apply", "-f", HERE / "absent-server.yaml")
    podling("kubectl", "wait", "--for=condition=Available=false", "-f", HERE / "absent-server.yaml")
    owner = json.loads(podling("kubectl", "create", "configmap", "owner", "-o", "json"))
    podling("kubectl", "delete", "configmap", "owner", "--cascade=orphan")
    name = "configmap/garbage-collector-orphaning-owners.v1"
    found = json.loads(podling("kubectl", "get", "--namespace=kube-system", name, "-o", "json"))
    text = json.dumps({"owner": owner, "record": found}, indent=2)
    (target / "orphaning-owners.json").write_text(text + "\n")


def _store_layers(venv: Path, target: Path, folder: Path) -> None:
    """Only a store on overlayfs lists deletions, so this one is not the cluster's."""
    lower = made_images.layer(dict.fromkeys(("etc/gone", "etc/kept", "opaque/old"), b""))
    deleting = ("etc/.wh.gone", "opaque/.wh..wh..opq", "opaque/new")
    images = {
        "deleting:1": made_images.image([lower, made_images.layer(dict.fromkeys(deleting, b""))]),
        "held:1": made_images.image([made_images.layer({"held": b""})]),
    }
    made_images.write_layout(folder / "layout", images)
    unshare = ("unshare", "--map-current-user", "--keep-caps", "--mount")
    subprocess.check_call([*unshare, venv / "bin/python", "-I", record_layers.__file__], cwd=folder)
    with tarfile.open(target / "layers.tar.gz", "w:gz") as archive:
        for name in ("images", "container.json"):
            archive.add(folder / name, name, filter=_anonymous)


def _store_marks(venv: Path, target: Path, folder: Path) -> None:
    image = made_images.image([made_images.layer({"shared": b""})])
    names = (f"example.com/{name}:1" for name in ("own", "offered", "entered"))
    made_images.write_layout(folder / "layout", dict.fromkeys(names, image))
    subprocess.check_call([venv / "bin/python", "-I", record_marks.__file__], cwd=folder)
    with tarfile.open(target / "marks.tar.gz", "w:gz") as archive:
        archive.add(folder / "images", "images", filter=_anonymous)


def _explore(venv: Path, target: Path, folder: Path) -> None:
    """The example's hot loop is removed, because it would end the run before any schedule."""
    shutil.copytree(HERE.parents[1] / "examples/buggy-operator", folder)
    operator = folder / "buggy.py"
    operator.write_text(re.sub(r", lastReconciled=.*", ")", operator.read_text()))
    command = [venv / "bin/podling", "explore", "--file=scenario.yaml", "--timelines=timelines"]
    command += ["--parallel=1", f"--only={PASSED_SCHEDULE}", f"--only={FAILED_SCHEDULE}"]
    command += ["-o", "json", "--", venv / "bin/python", operator.name]
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, check=False)
    assert json.loads(done.stdout)["continuation"]["failed"] == [FAILED_SCHEDULE], done.stdout
    (target / "explore-report.json").write_bytes(done.stdout)


def _anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    if member.name.startswith("./logs/") and member.name != SUBSTITUTE_LOG:
        return None
    # An overlay's work directory is the kernel's, and not even its owner can read it.
    if member.name.endswith(".work") or member.isdev():
        return None
    if re.search(r"/changes-\w+/.", member.name):  # Mount points for this machine's directories.
        return None
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        record(sys.argv[1], Path(sys.argv[2]).absolute(), Path(directory))
