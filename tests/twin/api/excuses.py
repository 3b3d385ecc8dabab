"""The differences of the API server that fail no test, each with its reason."""

import re

EXCUSES = {
    "Upstream's dry run does not check the range of node ports": (
        r"Service/.*: 20. .* / 422 .*[nN]odePort: .*(valid range|between)"
    ),
    "What writes the status of policies and FlowSchemas does not run on the real side": (
        r"update (ValidatingAdmissionPolicy|FlowSchema)/.*: status\.\w+: '<absent>'"
    ),
    "The time of a CRD's condition changes only if a second has passed": (
        r"customresourcedefinitions.*f:lastTransitionTime"
    ),
    "Webhooks get no zero values in a TokenRequest": (
        r"/token .*object\.(spec\.boundObjectRef|status): .* / '<absent>'"
    ),
}
"""Reason -> a pattern for the line that names the request and the difference."""


def excuse(line: str) -> str:
    """Return the reason for a difference, or "" if it has none."""
    return next((reason for reason, pattern in EXCUSES.items() if re.search(pattern, line)), "")
