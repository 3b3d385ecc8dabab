"""Gives each cause once, by dropping the findings that only follow from another."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from podling.diagnosis.findings import Finding, Subject

NAMED_MAX = 5


def without_symptoms(
    found: Sequence[Finding], calls: Mapping[Subject, frozenset[Subject]]
) -> Iterator[Finding]:
    """Yield the causes, each with the other workloads that fail because of it.

    `calls` has for each failing workload those that it cannot reach. Of workloads that only blame
    each other in a circle, none is the cause, so all keep their findings.
    """
    symptoms = {each.subject for each in found if each.is_symptom}

    def explained_by(finding: Finding) -> set[Subject]:
        callers = {one for one, called in calls.items() if finding.subject in called}
        return symptoms & (finding.affects | callers if finding.is_outage else finding.affects)

    direct = {each: explained_by(each) for each in found}
    blamed = set[Subject]().union(*direct.values())
    roots = [each for each in found if not (each.is_symptom and each.subject in blamed)]
    following = {each: _closure(direct[each], direct) for each in roots}
    dropped = set[Subject]().union(*following.values())
    for each in found:
        if each in following:
            yield _with_followers(each, following[each], found)
        elif each.subject not in dropped:
            yield each


def _closure(first: set[Subject], direct: Mapping[Finding, set[Subject]]) -> set[Subject]:
    reached: set[Subject] = set()
    while new := first - reached:
        reached |= new
        further = (more for one, more in direct.items() if one.is_symptom and one.subject in new)
        first = first.union(*further)
    return reached


def _with_followers(cause: Finding, followers: set[Subject], found: Sequence[Finding]) -> Finding:
    is_outage = any(each.is_outage for each in found if each.subject in followers)
    evidence = cause.evidence
    if others := sorted(map(str, followers - {cause.subject})):
        more = f" and {len(others) - NAMED_MAX} more" if len(others) > NAMED_MAX else ""
        evidence += (f"Probably failing because of this: {', '.join(others[:NAMED_MAX])}{more}",)
        cause = replace(cause, excuse="")  # Otherwise their failures would go unreported.
    return replace(cause, is_outage=cause.is_outage or is_outage, evidence=evidence)
