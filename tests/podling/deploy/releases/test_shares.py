"""Which pods, and which of their lines, belong to a release."""

from podling.deploy.releases import shares
from podling.deploy.releases.release import FAILED, SUCCEEDED, Release, Summary
from podling.kube.objects import kept_logs, timestamps
from podling.kube.objects.kept_logs import NEVER


def workload(name, image):
    template = {"metadata": {}, "spec": {"containers": [{"name": name, "image": image}]}}
    return {"kind": "Deployment", "metadata": {"name": name}, "spec": {"template": template}}


def release(number, outcome, web):
    summary = Summary("deploy", time=timestamps.format_time(100 * number))
    objects = [workload("web", web), workload("db", "postgres")]
    return Release(number, summary, outcome, objects=objects, settings=None)


RELEASES = [
    release(1, SUCCEEDED, "a"),
    release(2, FAILED, "b"),
    release(3, SUCCEEDED, "c"),
    release(4, SUCCEEDED, "a"),
]


def spans(number):
    found = shares.of(RELEASES[number - 1], RELEASES, lambda other: RELEASES[other - 1])
    return {it.service: (it.created_from, it.created_before, it.since, it.before) for it in found}


def test_a_pod_that_is_replaced_keeps_its_last_words_and_one_that_stays_is_shared_out_by_time():
    assert spans(1) == {"web": (0, 300, 0, NEVER), "db": (0, 300, 0, 300)}
    assert spans(3) == {"web": (300, 400, 300, NEVER), "db": (0, 400, 300, 400)}


def test_a_failed_release_has_only_the_pods_that_it_has_made():
    assert spans(2) == {"web": (200, 300, 200, NEVER)}


def test_a_rollback_does_not_get_the_pods_of_the_release_that_it_restores():
    assert spans(4)["web"] == (400, NEVER, 400, NEVER)


def test_pods_that_differ_only_in_a_secret_are_told_apart():
    def fingerprint(secret):
        container = {"image": "a", "envFrom": [{"secretRef": {"name": secret}}]}
        return kept_logs.fingerprint({"containers": [container]})

    assert fingerprint("web-1") != fingerprint("web-2")
