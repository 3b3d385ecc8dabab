"""Whether what runs on a simulated cluster is the project's release."""

import pytest

from podling.deploy import overview
from podling.kube import kinds
from tests.controlplane.controllers.simulated import simulated
from tests.podling.deploy.simulated_projects import Shop, job, service


async def change_web(user, change):
    web = await user.client.get(kinds.DEPLOYMENT, "web", "shop")
    change(web["spec"])
    del web["metadata"]["resourceVersion"]
    await user.client.update(kinds.DEPLOYMENT, web)


@pytest.mark.ci
@simulated()
async def test_an_undo_an_edit_and_a_deletion_differ_from_the_release_but_scaling_does_not(user):
    async def standing():
        [found] = await overview.projects(user.client, "", user.clock())
        return found.standing

    shop, nightly = Shop(user), service("nightly", port=0, is_job=True, schedule="0 3 * * *")
    await shop.deploy(service("web"), job(), nightly)
    first = (await shop.listed(kinds.DEPLOYMENT))["web"]["spec"]["template"]
    await shop.deploy(service("web", "2"), job(), nightly)
    found = await standing()
    assert (found.release.number, found.state) == (2, "1 of 1 services ready")
    assert [it.state for it in found.services] == ["Completed", "Scheduled", "Ready"]

    restarted = {"kubectl.kubernetes.io/restartedAt": "2027-01-01T00:00:00Z"}
    await change_web(user, lambda it: it["template"]["metadata"]["annotations"].update(restarted))
    await change_web(user, lambda it: it.update(replicas=0))
    assert (await standing()).state == "scaled to zero"

    await change_web(user, lambda it: it.update(template=first, replicas=1))
    assert (await standing()).differences == ["web runs the version of release 1"]
    assert (await standing()).state.endswith("but not as released")
    await change_web(user, lambda it: it["template"]["spec"]["containers"][0].update(image="other"))
    assert (await standing()).differences == ["web was changed outside of a release"]
    await user.client.delete(kinds.DEPLOYMENT, "web", "shop")
    found = await standing()
    assert (found.differences, found.tone) == (["the Deployment web is missing"], "bad")

    await shop.rollback(2)
    assert (await standing()).state == "1 of 1 services ready"
    await shop.down()
    assert (await standing()).state == "down"
