"""What the page is told of a diagnosis."""

from dataclasses import replace

import pytest

from podling.diagnosis.findings import Diagnosis, Finding, Subject
from podling.tools.ui.views.cluster import findings_picture
from podling.tools.ui.views.cluster.findings_picture import FINDINGS_MAX
from podling.tools.ui.views.cluster.vitals import Vitals

PROBLEM = Finding("crash", Subject("Deployment", "shop", "web"), "shop/web crashes.", "Mend it.")
OUTAGE = replace(PROBLEM, is_outage=True)
UNREAD = ("not checked: the log of shop/web: it was not read",)


def shown(**changes):
    return findings_picture.of(Diagnosis((replace(PROBLEM, **changes),)))["findings"][0]


@pytest.mark.parametrize(
    ("diagnosis", "tone", "words"),
    [
        (Diagnosis(), "good", "no findings"),
        (Diagnosis((), UNREAD), "idle", "partly checked"),
        (Diagnosis((PROBLEM, PROBLEM), UNREAD), "warning", "2 problems"),
        (Diagnosis((OUTAGE, PROBLEM)), "bad", "1 outage"),
    ],
)
def test_the_headline_is_green_only_if_all_was_checked_and_nothing_found(diagnosis, tone, words):
    picture = findings_picture.of(diagnosis)
    assert (picture["tone"], picture["headline"]) == (tone, f"Applications: {words}")


@pytest.mark.parametrize(
    ("findings", "vitals", "tone", "words"),
    [
        ((OUTAGE,), Vitals(down=2), "bad", "1 outage"),
        ((PROBLEM,), Vitals(down=2, starting=1), "bad", "2 down"),
        ((), Vitals(lost_nodes=2, failing_pods=("a/b",), starting=1), "warning", "2 nodes down"),
        ((), Vitals(failing_pods=("a/b",), starting=1), "warning", "1 pod failing in a/b"),
        ((), Vitals(starting=2), "busy", "2 not ready yet"),
    ],
)
def test_the_headline_tells_of_the_worst_before_it_has_a_finding(findings, vitals, tone, words):
    picture = findings_picture.of(Diagnosis(findings, UNREAD), vitals)
    assert (picture["tone"], picture["headline"]) == (tone, f"Applications: {words}")


@pytest.mark.parametrize(("is_forbidden", "tone"), [(True, "idle"), (False, "warning")])
def test_the_headline_of_a_cluster_that_cannot_be_read_is_not_calm(is_forbidden, tone):
    assert findings_picture.unknown(Diagnosis(), is_forbidden=is_forbidden)["tone"] == tone


@pytest.mark.parametrize(
    ("remedy", "advice", "command"),
    [
        ("Use port 80: it listens.", "Use port 80: it listens.", ""),
        ("It is down: start it with: podling up", "It is down: start it with:", "podling up"),
        ("Run: podling kubectl -p 'a: podling b'", "Run:", "podling kubectl -p 'a: podling b'"),
    ],
)
def test_the_command_at_the_end_of_a_remedy_is_set_apart(remedy, advice, command):
    finding = shown(remedy=remedy)
    assert (finding["remedy"], finding["command"]) == (advice, command)


def test_only_a_built_in_kind_has_a_known_api():
    assert shown()["api"] == "apps/v1"
    assert shown(subject=Subject("Shop", "shop", "web"))["api"] == ""


def test_the_findings_of_a_large_cluster_are_bounded_but_all_counted():
    picture = findings_picture.of(Diagnosis((OUTAGE,) * (FINDINGS_MAX + 1)))
    assert (len(picture["findings"]), picture["total"]) == (FINDINGS_MAX, FINDINGS_MAX + 1)
