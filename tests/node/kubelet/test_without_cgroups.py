"""A node that has no cgroup says so."""

import json

from podling.kube import kinds
from podling.node.isolation_levels import Feature
from podling.node.kubelet.containers import unsupported_fields
from podling.node.runtime.cri import levels
from podling.node.runtime.shim.resources import no_cgroup
from tests.node.kubelet.builders import pod
from tests.node.kubelet.node_harness import NODE, Node


async def test_events_name_the_reason_and_the_limits_that_do_not_hold(idle_node: Node) -> None:
    found = {"mount_namespace": "user", "uid": "1000", **no_cgroup("it is read-only")}
    idle_node.runtime.capabilities = json.dumps({**found, "levels": levels.available(found, False)})
    await idle_node.ready()
    await idle_node.create(pod(container={"resources": {"limits": {"cpu": "1", "memory": "1Mi"}}}))
    await idle_node.until_event("CgroupsUnavailable", NODE)
    await idle_node.until_event("FieldsNotApplied")
    said = {e["reason"]: e["message"] for e in (await idle_node.client.list(kinds.EVENT)).items}
    assert said["CgroupsUnavailable"].endswith("it is read-only")
    assert "limits.cpu, limits.memory (usage is only sampled" in said["FieldsNotApplied"]


def test_the_size_of_a_memory_volume_is_named_if_it_cannot_be_mounted() -> None:
    volumes = [{"name": "v", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}]
    limited = {"spec": {"containers": [], "volumes": volumes}}
    assert unsupported_fields.ignored(limited, []) == []
    assert "evicted" in unsupported_fields.ignored(limited, [Feature.PRIVILEGES])[0]


def test_the_event_about_a_missing_mount_does_not_promise_that_the_container_starts() -> None:
    mounting = pod(container={"volumeMounts": [{"name": "v", "mountPath": "/v"}]})
    fields = unsupported_fields.ignored(mounting, [Feature.NAMESPACES])
    text = unsupported_fields.message(fields, "process")
    assert "mountPath /v. Without mounts, a container with a volume starts only if" in text
    assert unsupported_fields.message(["hostname"], "").endswith("hostname")
