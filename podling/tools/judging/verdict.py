"""What drills and explorations say about the cases that neither passed nor failed. Pure."""

import re
from collections import Counter
from collections.abc import Iterable, Sequence

from podling.kube.objects.meta import Object
from podling.tools.judging.junit import Case

PASSED, FAILED = "passed", "failed"
SKIPPED = "skipped"
"""A documented rule excluded the case."""
UNTRIED = "untried"
"""The run ended before the case was finished."""
INCONCLUSIVE = "inconclusive"
"""The case ran, but there is no evidence that it tested what it was meant to."""
REASONS_MAX = 3


def not_judged(cases: Iterable[Case]) -> list[Case]:
    return [
        each._replace(reason=each.reason or "the run has ended early")
        for each in cases
        if each.result not in (PASSED, FAILED)
    ]


def counts(cases: Iterable[Case]) -> str:
    counted = Counter(each.result for each in cases)
    return ", ".join(f"{counted[each]} {each}" for each in sorted(counted))


def caveat(cases: Iterable[Case]) -> str:
    """Return the sentence for a report's last line, or nothing if all cases were judged."""
    # What follows a reason's first clause is a remedy or a quotation.
    reasons = Counter(re.split(r"[:;] | \(|\n", each.reason)[0] for each in not_judged(cases))
    parts = [f"{count} because {reason}" for reason, count in reasons.most_common(REASONS_MAX)]
    if len(reasons) > REASONS_MAX:
        parts.append("more for other reasons")
    return f"Not judged: {'; '.join(parts)}." if parts else ""


def as_json(cases: Iterable[Case]) -> list[Object]:
    return [{"id": each.name, "reason": each.reason} for each in not_judged(cases)]


def require_all_error(cases: Sequence[Case]) -> str:
    """Return the error message for `--require-all`, or "" if every case was judged."""
    left = len(not_judged(cases))
    return f"--require-all was given, and {left} of {len(cases)} were not judged" if left else ""
