"""Finds the claims whose annotation for the longest pause cannot be read, and so has no effect."""

from collections.abc import Iterator

from podling.aiokit.timing import durations
from podling.diagnosis.facts import Facts
from podling.diagnosis.findings import Finding, Subject
from podling.diagnosis.wording import kubectl
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.own_volumes import MAX_PAUSE, PAUSE


def find(facts: Facts) -> Iterator[Finding]:
    for claim in facts.all(kinds.PERSISTENT_VOLUME_CLAIM):
        try:
            durations.parse(meta.annotations(claim).get(MAX_PAUSE, "0"))
        except ValueError as error:
            subject = Subject.of(kinds.PERSISTENT_VOLUME_CLAIM.kind, claim)
            summary = (
                f"{subject} has an invalid {MAX_PAUSE}, so a copy or backup may pause its pods "
                f"for only {PAUSE:g}s."
            )
            words = "annotate", f"pvc/{subject.name}", "--overwrite", f"{MAX_PAUSE}=5s"
            remedy = f"Give a duration, such as 5s: {kubectl(subject.namespace, *words)}"
            yield Finding("max-pause", subject, summary, remedy, (str(error),))
