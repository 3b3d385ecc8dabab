"""When a rollout counts a service as ready or as failed, and what advice the user then gets."""

import pytest

from podling.deploy import checks, own_objects
from podling.deploy.live import Live
from podling.deploy.rollouts import advice, init_scripts
from podling.deploy.rollouts.verdict import Verdict, about
from podling.diagnosis.findings import Finding, Subject
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects.failing_requests import FIRST_FAILED, REASON, WORKER_KILLED
from podling.kube.objects.first_request import FirstRequest
from podling.kube.objects.timestamps import format_time
from tests.podling.deploy.rollouts.running_services import NOW, deployment, running


def judged(web, *others, old=None):
    live = Live(
        "shop", {kind: [it for each in (web, *others) for it in each[kind]] for kind in web}
    )
    return Verdict(Live("shop", old or running(uid="old")), live, NOW), *web[kinds.DEPLOYMENT]


def state(*services, old=None):
    verdict, web = judged(*services, old=old)
    found = verdict.state(web)
    if found.failure:
        return "failed"
    if found.is_done:
        return "done"
    return "usable" if found.is_usable else ""


@pytest.mark.parametrize(
    ("web", "expected"),
    [
        ({}, "done"),
        ({"ready": False}, ""),
        ({"restarts": 1, "up": 9}, "usable"),
        ({"restarts": 1, "up": 10}, "done"),
        ({"events": [(REASON, 0)]}, "failed"),
        ({"events": [(WORKER_KILLED, 0)]}, "failed"),
        ({"events": [(FIRST_FAILED, 9)]}, "usable"),
        ({"events": [(FIRST_FAILED, 10)]}, "done"),
    ],
)
def test_a_service_is_rolled_out_once_it_is_ready_without_recent_restarts_or_errors(web, expected):
    assert state(running(**web)) == expected


@pytest.mark.parametrize(("up", "expected"), [(5, ""), (6, "usable")])
def test_a_service_that_answers_with_502_for_five_seconds_lets_its_dependents_start(up, expected):
    event = "Unhealthy", 0, "Readiness probe failed: GET / was answered with 502"
    assert state(running(ready=False, up=up, events=[event])) == expected


def test_failing_requests_are_ignored_if_they_failed_before_or_another_service_is_starting():
    web = running(events=[(REASON, 3)])
    assert state(web, old=running(uid="old", events=[(REASON, 60)])) == "done"
    assert state(web, old=running(uid="old", events=[(REASON, 600)])) == "failed"
    assert state(web, running("db", "db", ready=False)) == "usable"
    assert state(web, running("db", "db", up=4)) == "usable"
    assert state(web, running("db", "db", up=5)) == "failed"


@pytest.mark.parametrize(
    ("cause", "restarts", "ends"),
    [("lookup", 0, False), ("lookup", 1, True), ("probe-port", 1, False), ("localhost", 0, True)],
)
def test_a_problem_that_a_slow_start_could_explain_does_not_fail_the_deploy_early(
    cause, restarts, ends
):
    verdict, web = judged(running(ready=False, restarts=restarts))
    finding = Finding(cause, Subject("Deployment", "shop", "web"), "", "")
    assert verdict.ends_attempt(finding, web) == ends


@pytest.mark.parametrize(
    ("cause", "remedy", "expected"),
    [
        ("probe-port", "Probe port 5000: podling kubectl -n shop patch deployment/web", "$PORT"),
        ("crash", "Read its log: podling kubectl -n shop logs web-x7", "Correct that, and deploy"),
        ("node-cordoned", "Open it: podling kubectl uncordon node-1", "uncordon node-1"),
    ],
)
def test_advice_after_a_failed_deploy_names_no_pod_and_no_kubectl_edit_of_the_project(
    cause, remedy, expected
):
    finding = Finding(cause, Subject("Deployment", "shop", "web"), "web-x7 fails", remedy)
    found = advice.for_folder(finding, Live("shop", running()), is_compose=False)
    assert expected in found.remedy and "web" not in found.remedy
    assert found.summary == "web fails"


def test_problems_of_a_service_that_the_deploy_has_not_started_yet_are_not_reported():
    kept, *others = (
        Finding("", Subject("Service", *each), "", "")
        for each in [("shop", "db"), ("shop", "web"), ("blog", "db")]
    )
    assert advice.relevant([kept, *others], "shop", {"web"}) == [kept]


@pytest.mark.parametrize(
    ("ports", "fields", "probed", "patience"),
    [
        ([8000], {}, 8000, 0),
        ([7123], {}, 7123, 3),
        ([6379], {}, 6379, None),
        ([5678, 8000], {"build": "."}, 8000, 0),
        ([5678, 8000], {}, 5678, 3),
    ],
)
def test_the_http_startup_check_uses_the_port_that_is_most_likely_to_speak_http(
    ports, fields, probed, patience
):
    made = deployment("web", *ports, **fields)
    request = FirstRequest.of(made["spec"]["template"])
    assert (checks.probed_port(made), request and request.patience) == (probed, patience)


@pytest.mark.parametrize(("status", "allowed"), [(200, ()), (503, (503,))])
def test_new_pods_pass_the_http_startup_check_with_the_same_5xx_status_as_the_old_pods(
    status, allowed
):
    made = checks.after_answer(deployment("web", 7123), status)
    assert FirstRequest.of(made["spec"]["template"]) == ("shop.localhost", allowed, True, 0)


def test_database_init_scripts_count_as_unfinished_until_the_log_reports_their_end():
    begun = "/usr/local/bin/docker-entrypoint.sh: running /docker-entrypoint-initdb.d/a.sql\n"
    assert init_scripts.are_unfinished(begun, "ERROR:  syntax error")
    assert not init_scripts.are_unfinished(begun, "MySQL init process done. Ready for start up.")
    assert not init_scripts.are_unfinished("", "Error: the superuser's password is not set")


def container(listed):
    return listed[kinds.POD][0]["status"]["containerStatuses"][0]


def test_a_service_is_not_rolled_out_while_its_deployment_status_disagrees_with_its_pods():
    unready, gone, joined = running(ready=False), running(), running()
    unready[kinds.DEPLOYMENT][0]["status"]["availableReplicas"] = 1
    gone[kinds.POD].clear()
    joined[kinds.POD] += running(uid="second", ready=False)[kinds.POD]
    assert [state(unready), state(gone), state(joined)] == ["", "", "usable"]


def test_a_service_is_not_rolled_out_while_an_old_pod_is_left():
    web = running()
    web[kinds.DEPLOYMENT][0]["status"]["replicas"] = 2
    assert state(web) == "usable"


def test_only_restarts_during_the_rollout_delay_its_success():
    assert state(running(up=1)) == "done"
    assert state(running(restarts=3, up=1), old=running(restarts=3)) == "done"
    assert state(running(restarts=4, up=1), old=running(restarts=3)) == "usable"


def test_a_pod_that_ran_out_of_memory_before_does_not_fail_a_deploy_that_keeps_it():
    assert state(running(events=[(WORKER_KILLED, 0)]), old=running()) == "done"


@pytest.mark.parametrize(
    ("condition", "is_done", "has_failed"),
    [("Complete", True, False), ("Failed", False, True), ("Suspended", False, False)],
)
def test_a_job_lets_its_dependents_start_only_once_it_has_completed(condition, is_done, has_failed):
    job = {"kind": "Job", "metadata": {"name": "migrate"}}
    job["status"] = {"conditions": [{"type": condition, "status": "True"}]}
    found = judged(running())[0].state(job)
    assert (found.is_usable, found.is_done, bool(found.failure)) == (is_done, is_done, has_failed)


@pytest.mark.parametrize(
    ("ready", "restarts", "code", "expected"),
    [
        (True, 0, None, "failed"),
        (True, 1, 0, "failed"),
        (True, 2, 1, "failed"),
        (True, 2, 0, "done"),
        (False, 0, None, "done"),
    ],
)
def test_a_service_that_exits_with_0_fails_the_deploy_if_it_was_long_running_before(
    ready, restarts, code, expected
):
    web, old = running(), running(uid="old", ready=ready, restarts=restarts)
    container(old)["lastState"] = {"terminated": {"exitCode": code}}
    web[kinds.DEPLOYMENT][0]["spec"]["replicas"] = 0
    web[kinds.DEPLOYMENT][0]["metadata"]["annotations"] = {
        release_labels.COMPLETED: format_time(NOW)
    }
    assert state(web, old=old) == expected


@pytest.mark.parametrize(
    ("is_named", "ports", "expected"),
    [(True, [81], "failed"), (False, [81, 8000], "failed"), (False, [81], "done")],
)
def test_failing_requests_during_a_port_change_are_ignored_only_if_the_old_port_is_unnamed(
    is_named, ports, expected
):
    web, old = running(events=[(REASON, 0)]), running(uid="old")
    for each in (kinds.DEPLOYMENT, kinds.REPLICA_SET):
        [port] = own_objects.container(old[each][0])["ports"]
        port["name"] = checks.MAIN_PORT if is_named else ""
    own_objects.container(web[kinds.DEPLOYMENT][0])["ports"] = [
        {"containerPort": each} for each in ports
    ]
    assert state(web, old=old) == expected


def test_a_service_scaled_to_zero_does_not_excuse_another_service_s_failing_requests():
    assert state(running(up=1, events=[(REASON, 0)])) == "failed"
    stopped = running("db", "db", up=1)
    stopped[kinds.DEPLOYMENT][0]["spec"]["replicas"] = 0
    assert state(running(events=[(REASON, 0)]), stopped) == "failed"


def test_an_image_error_fails_the_deploy_early_if_the_container_has_not_started():
    container(web := running(ready=False))["state"] = {"waiting": {}}
    verdict, workload = judged(web)
    finding = Finding("image", Subject("Deployment", "shop", "web"), "", "")
    assert verdict.ends_attempt(finding, workload)


@pytest.mark.parametrize(
    ("cause", "is_symptom", "ends"),
    [("image", False, True), ("crash", True, False), ("no-room", False, False)],
)
def test_a_job_fails_the_deploy_early_only_for_a_cause_that_is_not_transient(
    cause, is_symptom, ends
):
    finding = Finding(cause, Subject("Job", "shop", "migrate"), "", "", is_symptom=is_symptom)
    assert judged(running())[0].ends_attempt(finding, {"kind": "Job"}) == ends


def test_the_diagnosis_of_a_service_includes_problems_of_other_services_that_affect_it():
    web, db = (Subject("Deployment", "shop", name) for name in ("web", "db"))
    faults = [Finding("crash", web, "", ""), Finding("crash", db, "", "", affects=frozenset({web}))]
    others = [Finding("crash", db, "", ""), Finding("database-open", web, "", "")]
    assert about([*others, *faults], deployment()) == faults


def two_pods(**of_second):
    web = running()
    web[kinds.POD] += running(uid="second", **of_second)[kinds.POD]
    web[kinds.DEPLOYMENT][0]["spec"]["replicas"] = 2
    web[kinds.DEPLOYMENT][0]["status"] = dict.fromkeys(web[kinds.DEPLOYMENT][0]["status"], 2)
    return web


def test_a_service_is_not_rolled_out_while_one_of_its_pods_has_just_restarted():
    assert [state(two_pods()), state(two_pods(restarts=1, up=1))] == ["done", "usable"]


def test_a_service_that_exits_with_0_fails_the_deploy_if_even_one_old_pod_was_running():
    [ended] = (web := running())[kinds.DEPLOYMENT]
    ended["spec"]["replicas"] = 0
    ended["metadata"]["annotations"] = {release_labels.COMPLETED: format_time(NOW)}
    assert state(web, old=two_pods(ready=False)) == "failed"
    assert judged(web, old=running(ready=False))[0].state(ended).is_usable


def test_a_service_without_a_probe_lets_dependents_start_only_after_its_minimum_ready_time():
    [unprobed] = (web := running())[kinds.DEPLOYMENT]
    del own_objects.container(unprobed)["readinessProbe"]
    assert state(web) == "done" and judged(web)[0].state(unprobed).is_usable
    unprobed["status"]["availableReplicas"] = 0
    assert state(web) == ""


@pytest.mark.parametrize("age", [30, 900])
def test_requests_that_failed_before_a_deploy_began_do_not_fail_that_deploy(age):
    finding = Finding("requests-failing", Subject("Deployment", "shop", "web"), "", "")
    earlier = running(events=[(REASON, age)])
    assert state(earlier, old=earlier) == "done"
    assert not judged(earlier, old=earlier)[0].is_current(finding)
    assert judged(running(events=[(REASON, 0)]), old=earlier)[0].is_current(finding)
