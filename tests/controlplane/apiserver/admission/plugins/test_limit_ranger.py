"""LimitRanges: what is filled in, and what is refused."""

from typing import Any

import pytest

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api
from tests.manifests import pod

RANGES = "/api/v1/namespaces/default/limitranges"
CLAIMS = "/api/v1/namespaces/default/persistentvolumeclaims"


async def limit(api: Api, name: str = "a", **limits: Any) -> None:
    """Make a LimitRange of which the server has heard."""
    spec = {"limits": [{"type": "Container", **limits}]}
    body = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": name}, "spec": spec}
    await api.create(RANGES, body)
    await api.reached()


def sized(requests: Object, limits: Object, **spec: Any) -> Object:
    resources = {"requests": requests, "limits": limits}
    containers = [{"name": "main", "image": "a", "resources": resources}]
    return pod("p", containers=containers, **spec)


async def test_what_a_pod_does_not_say_is_filled_in_and_noted(api: Api) -> None:
    await limit(api, default={"cpu": "2", "memory": "1Gi"}, defaultRequest={"cpu": "1"})
    made = await api.create(PODS, sized({"memory": "1Mi"}, {}))
    assert made["spec"]["containers"][0]["resources"] == {
        "requests": {"cpu": "1", "memory": "1Mi"},
        "limits": {"cpu": "2", "memory": "1Gi"},
    }
    assert made["metadata"]["annotations"]["kubernetes.io/limit-ranger"] == (
        "LimitRanger plugin set: cpu request for container main; "
        "cpu, memory limit for container main"
    )


@pytest.mark.parametrize(
    ("bounds", "requests", "limits", "message"),
    [
        (
            {"min": {"cpu": "50m"}},
            {"cpu": "10m"},
            {},
            "minimum cpu usage per Container is 50m, but request is 10m",
        ),
        (
            {"type": "Pod", "min": {"cpu": "50m"}},
            {},
            {},
            "minimum cpu usage per Pod is 50m.  No request is specified",
        ),
        (
            {"max": {"cpu": "1"}},
            {"cpu": "2"},
            {"cpu": "2"},
            "maximum cpu usage per Container is 1, but limit is 2",
        ),
        (
            {"type": "Pod", "max": {"cpu": "1"}},
            {},
            {},
            "maximum cpu usage per Pod is 1.  No limit is specified",
        ),
        (
            {"maxLimitRequestRatio": {"cpu": "2"}},
            {"cpu": "1"},
            {"cpu": "3"},
            "cpu max limit to request ratio per Container is 2, but provided ratio is 3.000000",
        ),
        (
            {"min": {"cpu": "1", "memory": "1Gi"}},
            {"cpu": "1m", "memory": "1"},
            {},
            "[minimum cpu usage per Container is 1, but request is 1m, "
            "minimum memory usage per Container is 1Gi, but request is 1]",
        ),
    ],
)
async def test_bounds(
    api: Api, bounds: Object, requests: Object, limits: Object, message: str
) -> None:
    await limit(api, **bounds)
    reply = await api.post(PODS, sized(requests, limits))
    assert (reply.status, reply.json["message"]) == (403, f'pods "p" is forbidden: {message}')


async def test_claims_are_bounded_by_what_they_request(api: Api) -> None:
    await limit(api, type="PersistentVolumeClaim", max={"storage": "1Gi"})
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}}
    body = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "c"}}
    reply = await api.post(CLAIMS, {**body, "spec": spec})
    text = "maximum storage usage per PersistentVolumeClaim is 1Gi, but request is 2Gi"
    assert reply.json["message"].endswith(text)
