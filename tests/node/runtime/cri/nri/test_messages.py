"""What a plugin is told about pods and containers, and what it can change."""

from dataclasses import replace

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.images.descriptors import User
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.nri import messages
from podling.node.runtime.cri.records import ContainerImage, ContainerRecord, SandboxRecord
from podling.node.runtime.nripb import nri_pb2 as nri
from podling.node.runtime.shim.protocol import ProcessRecord

MARKS = {"labels": {"a": "b"}, "annotations": {"old": "1", "kept": "2"}}
RESOURCES = {
    "memory_limit_in_bytes": 100,
    "memory_swap_limit_in_bytes": 150,
    "cpu_shares": 2,
    "cpu_quota": 3,
    "cpu_period": 4,
}
AS_TOLD = {
    "memory": {"limit": {"value": 100}, "swap": {"value": 150}},
    "cpu": {"shares": {"value": 2}, "quota": {"value": 3}, "period": {"value": 4}},
}


@pytest.fixture
def record():
    config = cri.ContainerConfig(
        metadata={"name": "main"},
        image={"image": "shop:1"},
        envs=[{"key": "OWN", "value": b"1"}, {"key": "BOTH", "value": b"\xff"}],
        mounts=[{"container_path": "/data", "host_path": "/disk", "readonly": True}],
        linux={"resources": RESOURCES | {"oom_score_adj": 900}},
        **MARKS,
    )
    variables = {"BOTH": "image", "IMAGE": "2"}
    image = ContainerImage("sha256:1", (), variables, "/", "", User(0, 0, (), "/"))
    volumes = {"/data": ["layer"], "/other": ["layer"]}
    return ContainerRecord(
        "c1", "s1", config, 10, ("app", "-v"), "", image=image, image_volumes=volumes
    )


def adjusted(record, **adjustment):
    messages.adjust(record, nri.ContainerAdjustment(**adjustment))
    return messages.container(record, None)


def test_a_pod_is_described():
    config = cri.PodSandboxConfig(
        metadata={"name": "web", "uid": "u", "namespace": "shop"},
        linux={"resources": RESOURCES, "overhead": {"cpu_shares": 9}},
        **MARKS,
    )
    overhead = {"memory": {}, "cpu": {"shares": {"value": 9}}}
    assert messages.pod(SandboxRecord("s1", config, 0, ("10.0.0.2",), handler="process")) == (
        nri.PodSandbox(
            id="s1", name="web", uid="u", namespace="shop", runtime_handler="process",
            ips=["10.0.0.2"], linux={"pod_resources": AS_TOLD, "pod_overhead": overhead}, **MARKS,
        )
    )  # fmt: skip


def test_a_container_is_described_through_its_life(record):
    options = ["rbind", "rprivate", "ro"]
    mount = {"destination": "/data", "type": "bind", "source": "/disk", "options": options}
    expected = nri.Container(
        id="c1", pod_sandbox_id="s1", name="main", state="CREATED", args=["app", "-v"],
        env=["BOTH=?", "IMAGE=2", "OWN=1"], mounts=[mount],
        linux={"resources": AS_TOLD, "oom_score_adj": {"value": 900}}, created_at=10,
        image={"name": "shop:1", "config_digest": "sha256:1"}, **MARKS,
    )  # fmt: skip
    assert messages.container(record, None) == expected

    record.started = True
    process = ProcessRecord("c1", 77, 0, "boot", started_at=20, ran=True)
    expected.MergeFrom(nri.Container(state="RUNNING", pid=77, started_at=20))
    assert messages.container(record, process) == expected

    process = replace(process, finished_at=30, exit_code=3, message="lost")
    ended = {"status_reason": "Error", "status_message": "lost"}
    expected.MergeFrom(nri.Container(state="STOPPED", finished_at=30, exit_code=3, **ended))
    expected.pid = 0
    assert messages.container(record, process) == expected


def test_an_empty_adjustment_changes_nothing(record):
    assert messages.container(record, None) == adjusted(record)


def test_a_minus_removes_an_annotation_or_a_variable_also_of_the_image(record):
    env = [{"key": "-BOTH"}, {"key": "OWN", "value": "new"}]
    found = adjusted(record, annotations={"-old": "", "-kept": "", "kept": "3", "-no": ""}, env=env)
    assert (found.annotations, found.env) == ({"kept": "3"}, ["IMAGE=2", "OWN=new"])
    assert len(record.config.envs) == 1


@pytest.mark.parametrize(
    "options", [["rbind", "rshared", "rw"], ["rbind", "rslave", "ro"], ["rbind", "rprivate", "rw"]]
)
def test_a_mount_replaces_the_one_at_its_path_and_a_minus_removes_it(record, options):
    mount = nri.Mount(destination="/data", type="bind", source="/new", options=options)
    assert adjusted(record, mounts=[mount]).mounts == [mount]
    assert list(record.image_volumes) == ["/other"]
    found = adjusted(record, mounts=[{"destination": "-/data"}, {"destination": "/plain"}])
    assert [(each.destination, each.options[1]) for each in found.mounts] == [
        ("/plain", "rprivate")
    ]


@pytest.mark.parametrize("words", [["other", "x"], ["", "other", "x"]])
def test_arguments_are_replaced(record, words):
    assert adjusted(record, args=words).args == ["other", "x"]


def test_resources_are_replaced_and_an_oom_score_may_become_zero(record):
    record.config.linux.resources.CopyFrom(cri.LinuxContainerResources(oom_score_adj=900))
    adjusted(record, linux={"resources": AS_TOLD, "oom_score_adj": {"value": 0}})
    assert record.config.linux.resources == cri.LinuxContainerResources(**RESOURCES)


def test_a_resource_that_cannot_be_applied_is_refused_rather_than_ignored():
    with pytest.raises(CriError, match="can adjust only"):
        messages.changes(nri.LinuxResources.FromString(b"\x7a\x00"))
