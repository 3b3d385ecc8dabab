"""What is asked of a machine before pods move to it."""

from podling.controlplane.controllers.storage.copies import needs
from podling.controlplane.controllers.storage.copies.needs import NeededImage, Needs


def test_a_pod_needs_all_its_images_and_the_host_paths_that_must_already_exist():
    spec = {
        "runtimeClassName": "light",
        "imagePullSecrets": [{"name": "login"}],
        "initContainers": [{"name": "init", "image": "a"}],
        "containers": [{"name": "main", "image": "b", "imagePullPolicy": "Never"}],
        "volumes": [
            {"image": {"reference": "c", "pullPolicy": "Always"}},
            {"hostPath": {"path": "/given"}},
            {"hostPath": {"path": "/made", "type": "DirectoryOrCreate"}},
        ],
    }
    pod = {"spec": spec, "status": {"containerStatuses": [{"name": "main", "imageID": "id"}]}}
    secret = {"metadata": {"name": "login"}, "data": {"key": "value"}}
    assert needs.of([pod, pod], {"light": "process"}, [secret]) == Needs(
        (
            NeededImage("a", "", "process", "", ("login",)),
            NeededImage("b", "Never", "process", "id", ("login",)),
            NeededImage("c", "Always", "process", "", ("login",)),
        ),
        ("/given",),
        {"login": {"data": {"key": "value"}}},
    )
