"""Volumes at paths that only root may reach on the machine, such as /var/lib/docker/containers."""

import json

import pytest

from tests import abilities

pytestmark = [pytest.mark.e2e, pytest.mark.release, abilities.needs(abilities.PRIVATE_MOUNTS)]

CLOSED = "/var/cache/ldconfig"
"""glibc gives it the mode 700."""


def test_a_stand_in_can_mount_a_volume_inside_one(podling_namespace):
    container = {
        "name": "main",
        "image": "busybox",
        "command": ["touch", f"{CLOSED}/a/b/file"],
        "volumeMounts": [{"name": "v", "mountPath": f"{CLOSED}/a/b"}],
    }
    spec = {"containers": [container], "volumes": [{"name": "v"}], "restartPolicy": "Never"}
    overrides = json.dumps({"spec": spec})
    podling_namespace.kubectl("run", "p", "--image=busybox", f"--overrides={overrides}")
    ended = "--for=jsonpath={.status.containerStatuses[0].state.terminated}"
    podling_namespace.kubectl("wait", "pod/p", ended, "--timeout=120s")
    assert "Completed" in podling_namespace.kubectl("get", "pod/p")
