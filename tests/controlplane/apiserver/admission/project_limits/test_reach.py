"""A project's user keeps what ran before an upgrade, but gets the limits with any change."""

import base64

import orjson
import pytest

from podling.controlplane.apiserver.admission.project_limits.reach import PENDING_REVISION
from podling.kube import kinds
from podling.kube.deployments.release_labels import PendingRelease
from podling.kube.objects import meta
from podling.kube.objects.errors import Invalid
from podling.kube.objects.limited_reach import MACHINE_PORTS
from podling.kube.objects.project_users import CONFINED, LIMITED
from tests.controlplane.apiserver.admission.project_limits import made
from tests.controlplane.apiserver.admission.project_limits.made import deployment, template_of
from tests.podling.deploy.users.granted import granted

OF_USER = {"metadata": {"annotations": {CONFINED: "always"}}}


@pytest.fixture
async def it():
    """The Deployment `web` is as the user of an earlier release left it, with the revision 1."""
    async with granted() as found:
        stored = await found.admin.create(kinds.DEPLOYMENT, deployment(**OF_USER))
        owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": True}
        owners = [owner | {"uid": meta.uid(stored)}]
        revision = made.made(
            kinds.REPLICA_SET, deployment(**OF_USER)["spec"], ownerReferences=owners
        )
        template_of(revision)["metadata"]["labels"]["pod-template-hash"] = "1"
        await found.admin.create(kinds.REPLICA_SET, revision)
        await found.server.core.access.catch_up()
        yield found


def is_limited(workload):
    return LIMITED in meta.annotations(template_of(workload))


def pending(workload):
    workload["metadata"]["labels"] |= PendingRelease(2, "1").labels()
    assert meta.labels(workload)[PENDING_REVISION] == "1"
    return workload


async def allow(it, ports):
    await it.admin.patch(
        kinds.NAMESPACE, "shop", {"metadata": {"annotations": {MACHINE_PORTS: ports}}}
    )


async def test_a_project_user_cannot_return_to_an_unrestricted_template_after_changing_it(it):
    scaled = await it.ci.patch(kinds.DEPLOYMENT, "web", {"spec": {"replicas": 2}}, "shop")
    assert not is_limited(scaled)
    changed = deployment(container={"image": "other"})
    assert is_limited(await it.ci.update(kinds.DEPLOYMENT, changed))
    removal = {"spec": {"template": {"metadata": {"annotations": {LIMITED: None}}}}}
    assert is_limited(await it.ci.patch(kinds.DEPLOYMENT, "web", removal, "shop"))
    with pytest.raises(Invalid, match="go back to the revision 1"):
        await it.ci.update(kinds.DEPLOYMENT, pending(changed))
    assert is_limited(await it.ci.update(kinds.DEPLOYMENT, deployment(**OF_USER)))


async def test_a_project_user_s_failed_deploy_may_restore_the_unrestricted_template_it_replaced(it):
    tried = pending(deployment(container={"image": "other"}))
    assert is_limited(await it.ci.update(kinds.DEPLOYMENT, tried))
    assert not is_limited(await it.ci.update(kinds.DEPLOYMENT, deployment(**OF_USER)))


async def test_the_machine_ports_that_a_pod_may_call_come_only_from_its_namespace_s_annotation(it):
    async def ports():
        pod = made.template(metadata={"generateName": "web-"})
        pod["metadata"]["annotations"] = {CONFINED: "always", MACHINE_PORTS: "22"}
        return meta.annotations(await it.admin.create(kinds.POD, pod, "shop")).get(MACHINE_PORTS)

    assert await ports() is None
    for given, wanted in (("6379, 5432,x,70000", "5432,6379"), ("all", "all"), ("all,", "all")):
        await allow(it, given)
        assert await ports() == wanted
    with pytest.raises(Invalid, match=MACHINE_PORTS):
        own = deployment(metadata={"annotations": {MACHINE_PORTS: "all"}})
        await it.ci.update(kinds.DEPLOYMENT, own)


async def test_a_secret_that_mentions_the_machine_s_host_name_gets_a_warning_about_blocked_ports(
    it,
):
    async def warning(value):
        data = {"URL": base64.b64encode(value).decode()}
        body = orjson.dumps({"metadata": {"generateName": "a-"}, "data": data})
        answer = await it.ci.raw("POST", kinds.SECRET.path("shop"), body=body)
        return answer.headers.get("warning", "")

    assert await warning(b"redis://cache") == ""
    remedy = f"annotate namespace shop {MACHINE_PORTS}="
    assert remedy in await warning(b"redis://host.podling.internal")
    await allow(it, "6379")
    assert await warning(b"redis://host.podling.internal") == ""
