"""When a rollout's wait for its services succeeds, and when it fails."""

import asyncio

import pytest

from podling.deploy import own_objects
from podling.deploy.live import CLAIM, Live
from podling.deploy.rollouts import init_scripts
from podling.deploy.rollouts.deploy_lock import DeployLock
from podling.deploy.rollouts.diagnoser import Diagnoser
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.rollouts.project_objects import ProjectObjects
from podling.deploy.rollouts.steps import Await
from podling.deploy.rollouts.watch import HANG_SECONDS, Watch
from podling.kube import kinds
from podling.kube.objects import meta, project_labels
from podling.kube.objects.first_request import ANNOTATION, FirstRequest
from tests.podling.deploy.rollouts.running_services import deployment, running, served_shop
from tests.podling.deploy.simulated_projects import DATA
from tests.virtual_time import in_virtual_time

FINAL, USABLE = Await(["web"], ["web"], is_final=True), Await(["web"], ["web"])
LATE = "web did not become ready within the --timeout"
OUTPUT = f"{'x' * 99}\n" * 700
"""Log output that is longer than the part which a deploy reads at once."""
BEGUN = f"running {init_scripts.FOLDER}/a.sql\n{OUTPUT}"
ENDED = f"{BEGUN}init process complete\n"


async def outcome(shop, step=FINAL, before=None, jobs=(), timeout=0.3):
    """Run one wait step, and return its error message, or "" if it succeeds."""
    lock = DeployLock(shop.client, "shop", shop.now)
    objects = ProjectObjects(shop.client, "shop", lock, str)
    watch = Watch(objects, Diagnoser(shop.client, "shop", shop), shop.now, print)
    async with lock.acquired(60, print):
        try:
            await watch.wait(step, Live("shop", before or {}), jobs, timeout)
        except DeployFailed as failure:
            return str(failure)
    return ""


@pytest.mark.parametrize(
    ("web", "step", "expected"),
    [
        ({}, FINAL, ""),
        ({"ready": False}, USABLE, LATE),
        ({"restarts": 1, "up": 9}, USABLE, ""),
        ({"restarts": 1, "up": 9}, FINAL, LATE),
        ({"ready": False}, Await(["db"], ["db", "web"]), ""),
        ({}, Await(["web"], ["web", "gone"]), "somebody has deleted the Deployment gone"),
    ],
)
@in_virtual_time
async def test_a_wait_step_succeeds_once_the_services_that_it_needs_are_ready(web, step, expected):
    async with served_shop(running(**web), running("db", "other")) as shop:
        assert await outcome(shop, step) == expected


@in_virtual_time
async def test_a_failed_job_fails_the_rollout_even_while_it_waits_for_another_service():
    status = {"conditions": [{"type": "Failed", "status": "True"}]}
    job = own_objects.own(kinds.JOB, "shop", "migrate", spec={}, status=status)
    async with served_shop(running(), {kinds.JOB: [job]}) as shop:
        step = Await(["web"], ["web", "migrate"])
        assert await outcome(shop, step, jobs=["migrate"]) == "migrate has failed"


@pytest.mark.parametrize(
    ("is_http", "status", "step", "is_new", "waits"),
    [
        (True, 0, FINAL, True, True),
        (True, 200, FINAL, True, False),
        (False, 0, FINAL, True, False),
        (True, 0, USABLE, True, False),
        (True, 0, FINAL, False, False),
    ],
)
@in_virtual_time
async def test_a_rollout_waits_longer_for_a_new_pod_that_does_not_answer_an_http_request(
    is_http, status, step, is_new, waits
):
    web, now = running(), asyncio.get_running_loop().time
    notes = {ANNOTATION: FirstRequest(is_http=is_http).to_text()}
    web[kinds.POD][0]["metadata"]["annotations"] = notes
    async with served_shop(web, status=status) as shop:
        began = now()
        assert not await outcome(shop, step, None if is_new else web, timeout=2 * HANG_SECONDS)
        assert round(now() - began) == (HANG_SECONDS if waits else 0)


def database(**state):
    """Return the objects of a service `web` that has init scripts and a volume, like a database."""
    web = running(**state)
    [made], [replica_set] = web[kinds.DEPLOYMENT], web[kinds.REPLICA_SET]
    made["spec"] = replica_set["spec"] = deployment(claims=DATA)["spec"]
    mount = {"name": "scripts", "mountPath": init_scripts.FOLDER}
    own_objects.container(made)["volumeMounts"].append(mount)
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    spec["volumeMode"] = "Filesystem"
    return web | {CLAIM: [own_objects.own(CLAIM, "shop", "data", spec=spec)]}


@pytest.mark.parametrize(("log", "expected"), [(BEGUN, LATE), (ENDED, ""), ("", "")])
@in_virtual_time
async def test_a_database_does_not_let_its_dependents_start_while_its_init_scripts_run(
    log, expected
):
    async with served_shop(database(), log=log) as shop:
        assert await outcome(shop, USABLE) == expected


@pytest.mark.parametrize(
    ("log", "is_new", "has_failed"),
    [(BEGUN, True, True), (ENDED, True, False), (BEGUN, False, False)],
)
@in_virtual_time
async def test_a_database_restart_during_its_init_scripts_fails_the_deploy_and_annotates_the_claim(
    log, is_new, has_failed
):
    async with served_shop(database(restarts=1), previous_log=log) as shop:
        found = await outcome(shop, before=None if is_new else database())
        assert found == ("an init script of web has failed" if has_failed else "")
        claim = (await shop.listed(CLAIM))["data"]
        assert (project_labels.FAILED_INIT in meta.annotations(claim)) == has_failed


@in_virtual_time
async def test_init_scripts_stay_finished_after_their_last_line_has_scrolled_out_of_the_log():
    web = database()
    web[kinds.POD][0]["metadata"]["annotations"] = {ANNOTATION: '{"is_http":true}'}
    async with served_shop(web, log=ENDED, status=0) as shop:
        asyncio.get_running_loop().call_later(1, setattr, shop.programs, "log", ENDED + OUTPUT)
        assert not await outcome(shop, timeout=2 * HANG_SECONDS)
