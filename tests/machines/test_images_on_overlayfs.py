"""Images that delete files, in a cluster whose directory is on overlayfs, as in a container."""

import shutil

import pytest

from tests.machines import server_images
from tests.machines.lan import HOME, ROOTLESS, USER, until
from tests.manifests import pod
from tests.node.images import made_images
from tests.node.images.made_images import layer, programs

OLD = ["d/file", "d/kept", "d/tree/old", "d/opaque/old", "d/back/old", "top"]
DELETING = ["d/.wh.file", "d/.wh.tree", "d/opaque/.wh..wh..opq", "d/opaque/new", "d/.wh.back"]
SCRIPT = """
for root in / /volume; do cd $root; echo d/* d/*/* to[p] .wh*; done
cd /d; echo written >file; rm -r kept opaque; echo *
"""
SEEN = "d/back d/kept d/opaque d/back/new d/opaque/new to[p] .wh*\n" * 2 + "back file\n"


def image(last):
    lists = OLD, DELETING, ["d/back/new", ".wh.top", last]
    above = [layer(dict.fromkeys(names, b"")) for names in lists]
    return made_images.image([programs("sh", "rm"), *above], Cmd=["/bin/sh", "-ec", SCRIPT])


@pytest.mark.release
@pytest.mark.parametrize(
    "lan", [0, USER, ROOTLESS], ids=["root", "one-id", "subordinate"], indirect=True
)
def test_they_are_loaded_pulled_run_saved_and_removed(lan):
    if not shutil.which("docker-registry"):
        pytest.skip("this needs the package docker-registry")
    machine = lan[1]
    machine("mkdir lower upper work merged")
    machine.root(
        f"cd {HOME}; mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work none merged"
    )
    machine.profile = f"cd; export PODLING_DIR={HOME}/merged/c"
    made_images.write_layout(machine.home / "layout", {"shop/loaded:1": image("loaded")})
    server_images.serve(machine, {"shop/pulled:1": image("pulled")})
    machine("podling image load layout && podling image save shop/loaded:1 -o saved.tar")
    machine("podling image remove shop/loaded:1")
    assert machine("ls -A merged/c/images/layers") == ""
    machine("podling image load saved.tar")
    mirror = f"--registry-mirror http://{server_images.REGISTRY}"
    try:
        machine(f"podling up --replicas 1 --nodes 1 --timings machines {mirror}")
        for name in ("loaded", "pulled"):
            mounts = [{"name": "v", "mountPath": "/volume"}]
            container = {"name": "main", "image": f"shop/{name}:1", "volumeMounts": mounts}
            volumes = [{"name": "v", "image": {"reference": container["image"]}}]
            machine.apply(pod(name, container, volumes=volumes, restartPolicy="Never"))
            until(machine, f"podling kubectl events; podling kubectl logs {name}", SEEN)
        machine("podling backup backup.tar.gz")
        machine.wait_until_well()
    finally:
        machine("podling down --purge")
    assert machine("ls -A merged") == ""
