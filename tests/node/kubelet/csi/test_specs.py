"""What a pod's volumes and their driver's settings mean for the requests."""

from hashlib import sha256
from itertools import product
from pathlib import Path

import pytest

from podling.node.kubelet.csi import specs
from podling.node.kubelet.csi.driver_info import Capability, DriverInfo
from podling.node.kubelet.csi.requests import Mode, Requests
from tests.node.kubelet.builders import UID, pod

CLAIM = {"name": "v", "persistentVolumeClaim": {"claimName": "data"}}
ROOT = "/var/lib/kubelet"


def volume(csi=None, **spec):
    source = {"driver": "disk.example.com", "volumeHandle": "vol-1", **(csi or {})}
    return {"metadata": {"name": "pv"}, "spec": {"csi": source, **spec}}


def spec_of(persistent):
    (spec,) = specs.of_pod(pod(volumes=[CLAIM]), {"v": persistent})
    return spec


def requests(spec, *capabilities, csi_driver=None, **pod_spec):
    driver = DriverInfo(spec.driver, Path(), ROOT, "n", 0, {}, frozenset(capabilities))
    return Requests(pod(**pod_spec), spec, driver, csi_driver or {}, spec.staging_path)


def test_volumes_of_the_built_in_drivers_need_no_driver():
    own = volume({"driver": "local.podling.io"})
    assert specs.of_pod(pod(volumes=[CLAIM]), {"v": own}) == []


def test_a_claim_that_a_pod_lists_twice_is_published_once_and_writable_if_either_is():
    read_only = {"name": "r", "persistentVolumeClaim": {"claimName": "data", "readOnly": True}}
    (spec,) = specs.of_pod(pod(volumes=[CLAIM, read_only]), {"v": volume(), "r": volume()})
    assert (spec.pod_volumes, spec.read_only) == (("v", "r"), False)


def test_paths_are_those_that_drivers_know_from_upstream():
    files = requests(spec_of(volume()), Capability.STAGE_UNSTAGE_VOLUME).publish({}, {}, {})
    assert files.target_path == f"{ROOT}/pods/{UID}/volumes/kubernetes.io~csi/pv/mount"
    assert files.staging_target_path.startswith(
        f"{ROOT}/plugins/kubernetes.io/csi/disk.example.com/"
    )
    block = requests(spec_of(volume(volumeMode="Block"))).publish({}, {}, {})
    assert block.target_path == f"{ROOT}/plugins/kubernetes.io/csi/volumeDevices/publish/pv/{UID}"
    assert block.volume_capability.WhichOneof("access_type") == "block"
    assert files.volume_capability.WhichOneof("access_type") == "mount"


@pytest.mark.parametrize(
    ("access_mode", "plain", "counting_pods"),
    [
        ("ReadWriteOnce", Mode.SINGLE_NODE_WRITER, Mode.SINGLE_NODE_MULTI_WRITER),
        ("ReadWriteOncePod", Mode.SINGLE_NODE_WRITER, Mode.SINGLE_NODE_SINGLE_WRITER),
        ("ReadOnlyMany", Mode.MULTI_NODE_READER_ONLY, Mode.MULTI_NODE_READER_ONLY),
        ("ReadWriteMany", Mode.MULTI_NODE_MULTI_WRITER, Mode.MULTI_NODE_MULTI_WRITER),
    ],
)
def test_a_driver_gets_only_access_modes_that_it_knows(access_mode, plain, counting_pods):
    spec = spec_of(volume(accessModes=[access_mode]))
    both = requests(spec), requests(spec, Capability.SINGLE_NODE_MULTI_WRITER)
    modes = [each.stage({}, {}).volume_capability.access_mode.mode for each in both]
    assert modes == [plain, counting_pods]


@pytest.mark.parametrize(
    ("policy", "persistent", "expected"),
    [
        (None, volume({"fsType": "ext4"}), True),
        (None, volume({"fsType": "ext4"}, accessModes=["ReadWriteOncePod"]), True),
        (None, volume(), False),
        (
            "ReadWriteOnceWithFSType",
            volume({"fsType": "ext4"}, accessModes=["ReadWriteMany"]),
            False,
        ),
        ("File", volume(accessModes=["ReadWriteMany"]), True),
        ("File", volume({"readOnly": True}), False),
        ("File", volume(volumeMode="Block"), False),
        ("None", volume({"fsType": "ext4"}), False),
    ],
)
def test_the_fs_group_policy_decides_whether_files_change_their_group(policy, persistent, expected):
    assert specs.takes_fs_group(spec_of(persistent), policy) is expected


def test_a_driver_that_applies_the_fs_group_itself_is_told_the_group():
    spec, context = spec_of(volume()), {"fsGroup": 0}
    able = requests(spec, Capability.VOLUME_MOUNT_GROUP, securityContext=context)
    assert able.stage({}, {}).volume_capability.mount.volume_mount_group == "0"
    unable = requests(spec, securityContext=context)
    assert unable.stage({}, {}).volume_capability.mount.volume_mount_group == ""


def test_tokens_go_into_the_secrets_if_the_driver_asks_for_that():
    settings = {"serviceAccountTokenInSecrets": True}
    request = requests(spec_of(volume()), csi_driver=settings).publish({}, {}, {"": {"token": "t"}})
    assert request.secrets == {"csi.storage.k8s.io/serviceAccount.tokens": '{"":{"token":"t"}}'}
    assert not request.volume_context


def test_an_inline_volume_cannot_name_another_pod():
    forged = {"csi.storage.k8s.io/pod.namespace": "kube-system"}
    inline = {"name": "v", "csi": {"driver": "disk.example.com", "volumeAttributes": forged}}
    (spec,) = specs.of_pod(pod(volumes=[inline]), {})
    request = requests(spec, csi_driver={"podInfoOnMount": True}).publish({}, {}, {})
    assert request.volume_context["csi.storage.k8s.io/pod.namespace"] == "default"


def test_a_volume_is_refused_in_a_mode_that_its_driver_or_its_container_does_not_expect():
    (inline,) = specs.of_pod(pod(volumes=[{"name": "v", "csi": {"driver": "d"}}]), {})
    assert 'volume mode "Ephemeral" not supported' in specs.refusal(inline, pod(), None)
    only_inline = {"spec": {"volumeLifecycleModes": ["Ephemeral"]}}
    assert specs.refusal(inline, pod(), only_inline) == ""
    assert "Persistent" in specs.refusal(spec_of(volume()), pod(), only_inline)
    mounting = pod(volumeMounts=[{"name": "v", "mountPath": "/v"}])
    assert "volumeMode Block" in specs.refusal(spec_of(volume(volumeMode="Block")), mounting, None)


def test_an_inline_volume_and_a_persistent_volume_of_the_same_name_have_different_paths():
    inline = {"name": "pv", "csi": {"driver": "disk.example.com"}}
    found = specs.of_pod(pod(volumes=[inline, CLAIM]), {"v": volume()})
    assert len({spec.target_path for spec in found}) == 2


def test_hashes_in_handles_and_paths_are_upstream_s():
    (inline,) = specs.of_pod(pod(volumes=[{"name": "v", "csi": {"driver": "d"}}]), {})
    assert (inline.name, inline.handle) == ("v", f"csi-{sha256(f'{UID}v'.encode()).hexdigest()}")
    assert spec_of(volume()).staging_path == (
        f"plugins/kubernetes.io/csi/disk.example.com/{sha256(b'vol-1').hexdigest()}/globalmount"
    )
    assert specs.refusal(inline, pod(), None).endswith("(it has no CSIDriver object)")
    request = requests(inline, csi_driver={"podInfoOnMount": True}).publish({}, {}, {})
    keys = "csi.storage.k8s.io/ephemeral", "csi.storage.k8s.io/serviceAccount.name"
    assert [request.volume_context.get(key) for key in keys] == ["true", ""]


@pytest.mark.parametrize("field", ["initContainers", "containers", "ephemeralContainers"])
def test_any_container_that_mistakes_the_volume_mode_is_refused(field):
    for actual, use in (("Block", "volumeMounts"), ("Filesystem", "volumeDevices")):
        spec = spec_of(volume(volumeMode=actual))
        why = f"{actual}, but is specified in {use}"
        for names, expected in (("o", ""), ("ov", f"the volume has volumeMode {why}")):
            owner = pod(**{field: [{}, {use: [{"name": name} for name in names]}]})
            assert specs.refusal(spec, owner, None) == expected


def test_what_a_pod_does_not_ask_for_is_not_set():
    assert specs.of_pod(pod(), {}) == []
    request = requests(spec_of(volume()), Capability.VOLUME_MOUNT_GROUP).publish({}, {}, {})
    assert (request.staging_target_path, request.volume_capability.mount.ByteSize()) == ("", 0)


def test_a_claim_is_read_only_if_each_of_its_uses_is():
    for flags in product((True, False), repeat=2):
        uses = [{"name": n, "persistentVolumeClaim": {"readOnly": f}} for n, f in enumerate(flags)]
        (spec,) = specs.of_pod(pod(volumes=uses), {0: volume(), 1: volume()})
        assert spec.read_only == all(flags)
