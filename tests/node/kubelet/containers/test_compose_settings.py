"""A pod's compose annotations are understood, or refused with their name."""

import pytest

from podling.kube.objects import compose_annotations as names
from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import (
    compose_settings,
    container_config,
    pod_dns,
    security_context,
)
from podling.node.kubelet.containers.references import MissingReferenceError
from tests.node.kubelet.builders import pod


def annotated(name, value, **spec):
    made = pod(**spec)
    made["metadata"]["annotations"] = {name: value}
    return made


def config(of):
    return container_config.container(of, of["spec"]["containers"][0], 0, {}, [])


def hosts(of):
    return pod_dns.hosts_file(of, ["10.0.0.7"], pod_dns.DnsDefaults(()))


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *((names.CODE_AT, each) for each in ("code", "/", "//usr/", "/proc/1", "/a\0")),
        *((names.FILL_VOLUMES, each) for each in ("{", "[]", '{"/a": 1}', '{"a": "/a"}')),
        *((names.ULIMITS, each) for each in ("files=1", "nofile=2:1", "nofile=-1:5", "nofile")),
        (names.MAY_COMPLETE, "yes"),
        (names.OWN_NAMES, "a b"),
        (names.USER, "a:b:c"),
        (names.USER, "4294967296"),
    ],
)
def test_a_malformed_value_is_refused(name, value):
    with pytest.raises(MissingReferenceError, match=f"{name} must be"):
        assert config(annotated(name, value)) and hosts(annotated(name, value))


def test_the_pod_s_own_names_lead_to_it():
    assert "\n10.0.0.7\tweb\tmy_web\n" in hosts(annotated(names.OWN_NAMES, "web,my_web"))


@pytest.mark.parametrize(("user", "is_refused"), [("root", True), ("0:5", True), ("5:0", False)])
def test_run_as_non_root_judges_the_annotated_user(user, is_refused):
    made = annotated(names.USER, user, securityContext={"runAsNonRoot": True})
    image = compose_settings.with_user(made, cri.Image(uid={"value": 7}))
    assert bool(security_context.breaks_non_root(made, {"name": "app"}, image)) == is_refused


def test_run_as_user_wins():
    made = annotated(names.USER, "root", securityContext={"runAsUser": 5})
    assert not config(made).linux.security_context.run_as_username


def test_ulimits_above_the_node_s_are_named():
    made = annotated(names.ULIMITS, "nofile=10:20,memlock=-1:-1")
    assert config(made).annotations[container_notes.ULIMITS] == "[[7, 10, 20], [8, -1, -1]]"
    assert compose_settings.capped(made, {"nofile": 20, "memlock": 64}).endswith(": memlock=64")
    assert not compose_settings.capped(made, {"nofile": -1, "memlock": -1})


def test_only_a_compose_service_that_restarts_keeps_its_files():
    service = annotated(names.OWN_NAMES, "web")
    job = service | {"spec": service["spec"] | {"restartPolicy": "Never"}}
    pods = service, job, annotated(names.SIGNAL_ALL, "true")
    assert [*map(compose_settings.keeps_files, pods)] == [True, False, False]
