import pytest

from podling.node.isolation_levels import Feature
from podling.node.kubelet.containers import unsupported_fields
from tests.node.kubelet.builders import container_spec, pod


@pytest.mark.parametrize(
    ("names", "feature"),
    [
        ("CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID SETFCAP", Feature.SUPPLEMENTAL_GROUPS),
        (
            "KILL SETGID SETPCAP SETUID SYS_CHROOT SYS_PTRACE NET_BIND_SERVICE",
            Feature.SUPPLEMENTAL_GROUPS,
        ),
        ("NET_ADMIN NET_RAW", Feature.NETWORK_PRIVILEGES),
        ("ALL MKNOD SYS_ADMIN SYS_TIME", Feature.PRIVILEGES),
    ],
)
def test_a_capability_needs_root_only_if_it_reaches_beyond_its_pod(names, feature):
    for name in names.split():
        wanted = pod(container={"securityContext": {"capabilities": {"add": [name]}}})
        assert [each for each in Feature if unsupported_fields.ignored(wanted, [each])] == [feature]


def test_only_drivers_and_nfs_apply_mount_options():
    sources = {"nfs": {}, "csi": {"driver": "d"}, "local": {}}
    volumes = [
        {"metadata": {"name": kind}, "spec": {kind: source, "mountOptions": ["ro"]}}
        for kind, source in sources.items()
    ]
    volumes.append({"metadata": {"name": "plain"}, "spec": {"local": {}}})
    assert unsupported_fields.of_volumes(volumes) == ["mountOptions of PersistentVolume local"]


def test_ids_beyond_the_ranges_are_explained_once_and_root_is_always_there():
    assert unsupported_fields.beyond_ranges(pod(), 1, 1) == []
    found = unsupported_fields.beyond_ranges(
        pod(securityContext={"supplementalGroups": [1, 2, 3]}), 1, 1
    )
    assert ["subordinate" in each for each in found] == [False, False, True]


def test_the_propagation_of_a_mount_is_judged_by_its_own_volume():
    spec = container_spec(
        volumeMounts=[{"name": "v", "mountPath": "/v", "mountPropagation": "HostToContainer"}]
    )
    for volumes in (
        None,
        [{"name": "other", "emptyDir": {}}, {"name": "v", "hostPath": {"path": "/a"}}],
    ):
        assert unsupported_fields.ignored(
            pod(container=spec, volumes=volumes), [Feature.MOUNT_PROPAGATION]
        ) == ["mountPropagation"]
