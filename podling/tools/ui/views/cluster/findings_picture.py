"""Turns a diagnosis into what the page shows. Pure."""

from typing import Final

from podling.diagnosis.findings import Diagnosis, Finding
from podling.diagnosis.pods.case import listing
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.tools.ui.views.cluster.vitals import Vitals

FINDINGS_MAX: Final = 200
_WELL: Final = Vitals()
_COMMAND: Final = ": podling "
_APIS: Final = {kind.kind: kind.api_version for kind in kinds.BUILT_IN}


def of(diagnosis: Diagnosis, vitals: Vitals = _WELL) -> Object:
    """Return the picture: see `Picture` in `findings.js`.

    What `vitals` count may be too young for a finding, but the headline tells of it at once.
    """
    findings = diagnosis.findings
    outages = len({str(each.subject) for each in findings if each.is_outage})
    if outages:
        tone, headline = "bad", _counted(outages, "outage")
    elif vitals.down:
        tone, headline = "bad", f"{vitals.down} down"
    elif findings:
        tone, headline = "warning", _counted(len(findings), "problem")
    elif vitals.lost_nodes:
        tone, headline = "warning", f"{_counted(vitals.lost_nodes, 'node')} down"
    elif vitals.failing_pods:
        count, where = _counted(len(vitals.failing_pods), "pod"), listing(vitals.failing_pods, 1)
        tone, headline = "warning", f"{count} failing in {where}"
    elif vitals.starting:
        tone, headline = "busy", f"{vitals.starting} not ready yet"
    elif diagnosis.not_checked:
        tone, headline = "idle", "partly checked"
    else:
        tone, headline = "good", "no findings"
    return {
        "tone": tone,
        "headline": f"Applications: {headline}",
        "findings": [_shown(each) for each in findings[:FINDINGS_MAX]],
        "total": len(findings),
        "notChecked": [each[:1].upper() + each[1:] for each in diagnosis.not_checked],
    }


def unknown(diagnosis: Diagnosis, *, is_forbidden: bool) -> Object:
    """Return the picture of a diagnosis that only says why nothing could be checked."""
    tone = "idle" if is_forbidden else "warning"
    return of(diagnosis) | {"tone": tone, "headline": "Applications: not checked"}


def _shown(finding: Finding) -> Object:
    # A later match would be a part of the command's arguments.
    advice, found, rest = finding.remedy.partition(_COMMAND)
    return finding.to_json() | {
        "api": _APIS.get(finding.subject.kind, ""),
        "remedy": f"{advice}:" if found else advice,
        "command": f"podling {rest}" if found else "",
    }


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'s' * (count > 1)}"
