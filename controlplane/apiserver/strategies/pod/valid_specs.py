"""Remembers the pod specs that were valid, because the replicas of a workload all have the same."""

import re

from podling.controlplane.apiserver.strategies.pod.pod_validation import validate_pod_spec
from podling.kube.encoding import kept_json
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

SPECS_MAX = 64
SPEC_BYTES_MAX = 16 * 1024
_TOKEN_VOLUME = re.compile(rb'"kube-api-access-[a-z0-9]{5}"')


class ValidSpecs:
    """Validates the specs of new pods, apart from those that were recently found valid."""

    def __init__(self) -> None:
        self._valid: set[bytes] = set()

    def validate(self, spec: Object) -> list[FieldError]:
        key = _key(spec)
        if key in self._valid:
            return []
        errors = validate_pod_spec(spec, "spec", is_pod=True)
        if key and not errors:
            if len(self._valid) >= SPECS_MAX:
                self._valid.clear()
            self._valid.add(key)
        return errors


def _key(spec: Object) -> bytes:
    """Return the spec as JSON, or nothing if it is too large to remember.

    Admission gives each pod a token volume with a random name, on which validity does not depend.
    Every mention of it becomes a byte that JSON cannot contain.
    """
    try:
        text = kept_json.dumps(spec)
    except TypeError:  # It has an integer beyond 64 bits.
        return b""
    if len(text) > SPEC_BYTES_MAX:
        return b""
    token = _TOKEN_VOLUME.search(text)
    return text.replace(token[0], b"\0") if token else text
