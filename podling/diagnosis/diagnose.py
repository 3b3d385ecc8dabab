"""Runs all rules, and keeps causes rather than their symptoms."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from podling.diagnosis import causes, open_projects, workloads
from podling.diagnosis.facts import Facts
from podling.diagnosis.findings import Diagnosis, Finding, Subject
from podling.diagnosis.network import dependencies, requests
from podling.diagnosis.network import rules as network_rules
from podling.diagnosis.objects import (
    autoscalers,
    claim_annotations,
    held_deletions,
    permissions,
    stale_settings,
)
from podling.diagnosis.pods import open_databases, workers
from podling.diagnosis.pods import rules as pod_rules
from podling.diagnosis.wording import printable
from podling.diagnosis.workloads import Workload

RULE_FAILED = "a rule of Podling failed with"
_UNEXPECTED = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)


def diagnose(facts: Facts) -> Diagnosis:
    """Return the findings, and leave in `facts.questions` what could improve them."""
    facts.questions.clear()
    facts.not_checked.clear()
    found: list[Finding] = []
    calls: Mapping[Subject, frozenset[Subject]] = {}
    notes: tuple[str, ...] = ()
    try:
        grouped = workloads.group(facts)
        found += _find(facts, grouped)
        found += requests.find(facts, grouped, tuple(found))
        if any(each.is_symptom for each in found):
            calls = dependencies.failing_calls(facts, grouped)
        notes = tuple(open_projects.notes(facts))
    except _UNEXPECTED as error:  # No user's object may keep `status` from judging the cluster.
        facts.not_checked["some applications"] = f"{RULE_FAILED} {error!r}"
    kept = [*map(_printable, sorted(causes.without_symptoms(found, calls), key=_rank))]
    reasons = {each.topic: "it was not read" for each in facts.questions} | facts.not_checked
    return Diagnosis(
        tuple(each for each in kept if not each.excuse),
        tuple(printable(f"not checked: {topic}: {why}") for topic, why in sorted(reasons.items())),
        tuple(each for each in kept if each.excuse),
        notes,
    )


def _find(facts: Facts, grouped: Sequence[Workload]) -> Iterator[Finding]:
    for rules in (pod_rules, workers, network_rules, permissions, stale_settings, held_deletions):
        yield from rules.find(facts, grouped)
    yield from open_databases.find(facts, grouped)
    yield from autoscalers.find(facts)
    yield from claim_annotations.find(facts)


def _rank(finding: Finding) -> tuple[bool, bool]:
    """A crash may follow from another finding in a way that no rule sees, so it comes later."""
    return not finding.is_outage, finding.is_symptom


def _printable(finding: Finding) -> Finding:
    return replace(
        finding,
        summary=printable(finding.summary),
        remedy=printable(finding.remedy),
        evidence=tuple(map(printable, finding.evidence)),
    )
