"""Compares pod templates for equivalence, even if different releases stored them.

A stored template gets the current defaults whenever its object is written, while its copies in
ReplicaSets and ControllerRevisions may stay as they are. A new copy also loses the fields of
disabled feature gates, which the original keeps. Neither is a reason to replace pods.
"""

import orjson

from podling.kube import schema, zero_values
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import default_pod_template

_TYPE = "io.k8s.api.core.v1.PodTemplateSpec"


def are_equivalent(first: Object, second: Object) -> bool:
    """Whether the API server would store the same for both in a new object today."""
    return _normalized(first) == _normalized(second)


def _normalized(template: Object) -> Object:
    result: Object = orjson.loads(orjson.dumps(template))
    if not schema.check(_TYPE, result).type_errors:
        default_pod_template(result)
        zero_values.fill(_TYPE, result)
    return result
