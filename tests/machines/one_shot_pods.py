"""An image with files of another user, and pods that run one script."""

import json
import tarfile

from tests.manifests import pod
from tests.node.images import made_images
from tests.waiting import eventually


def write_image(machine, owner=101):
    """Write the image `tools`, whose directory /own is closed to all but its owner."""
    own = tarfile.TarInfo("own")
    own.type, own.mode, own.uid, own.gid = tarfile.DIRTYPE, 0o700, owner, owner
    layers = [
        made_images.programs("sh", "id", "stat", "cat"),
        made_images.layer({"own": own, "own/file": b"text"}),
    ]
    made_images.write_layout(machine.home / "tools", {"tools:1": made_images.image(layers)})


def output(machine, image, script, volume=None, container=None, **spec):
    """Run a script in a pod that has a volume at /data, and return what it prints."""
    main = {
        "name": "main",
        "image": image,
        "command": ["sh", "-c", f"({script}) >/dev/termination-log 2>&1"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        "securityContext": container,
    }
    volumes = [{"name": "data", **(volume or {"emptyDir": {}})}]
    machine.apply(pod("once", main, restartPolicy="Never", volumes=volumes, **spec))
    get = "podling kubectl get pod once -o jsonpath={..state.terminated}"
    eventually(lambda: bool(machine(get)), 90, lambda: machine("podling kubectl describe pod once"))
    return json.loads(machine(f"{get}; podling kubectl delete pod once >/dev/null")).get(
        "message", ""
    )
