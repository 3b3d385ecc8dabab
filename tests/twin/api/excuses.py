"""The differences of the API server that fail no test, each with its reason."""

import re

EXCUSES = {
    # Both sides refuse these.
    "Upstream reports an internal error": (
        r": 500 '(resource name may not|duplicate nodePort).* / 422"
    ),
    "Upstream fails to look up a name with a slash": r": 500 'invalid resource name.* / 403",
    "Admission refuses there what validation refuses here": (
        r"(preemptionPolicy|overhead) = .*: 403 .* / 422"
    ),
    # Only Podling refuses these.
    "Go decodes a string in place of a schema as nothing": r'\.items = "other": .* / 400',
    "Upstream checks the bounds of an integer only in objects": r" / 422 .*Minimum boundary value",
    "Upstream checks the generateName of some kinds only at creation": (
        r"update .*, metadata.generateName = .*: 200 .* / 422"
    ),
    "Upstream ignores the spec in an update of a signing request": (
        r"update CertificateSigningRequest/.*: 200 .* / 422 .*Required value"
    ),
    "Kubernetes 1.34 overlooks a second slash": r'Attribute = "a/b/c": 201 .* / 422',
    "Later versions nominate no node for a bound pod": r": 200 .* / 422 .*already bound to a node",
    "Upstream's dry run does not check the range of node ports": (
        r"Service/.*: 20. .* / 422 .*[nN]odePort: .*(valid range|between)"
    ),
    "Upstream checks no finalizers in a CronJob's status": (
        r"status CronJob/.*finalizers = .*: 200 .* / 422"
    ),
    "Kubernetes 1.34 takes a negative step": r'validRange\.step = "-1": 20. .* / 422',
    "Upstream's sum of a pod's limits overflows": r'Pod/limited, .* = "9Ei": 201 .* / 403',
    # Only Kubernetes refuses these.
    "The extended resources in a pod's status are not compared with its spec": (
        r"status Pod/.*requestMappings.*: 422 .*must match .* / 200"
    ),
    "An empty alternative of a device or a constraint counts as absent": (
        r'/gated, spec\.devices.*(allNodes = false|matchAttribute = ""): 422 .* / 20'
    ),
    # Both sides accept these.
    "A RuntimeClass removes no redundant tolerations of the pod": (
        r"create Pod/classified, spec\.tolerations.*: spec\.tolerations: "
    ),
    "A fileKeyRef gets no `optional: false`": r"fileKeyRef\.optional: False / '<absent>'",
    "Podling rounds a requested capacity to thousandths": r"capacity\.requests\.memory: '100u'",
    "Autoscalers show no generation in 1.34, not even one that the client has set": (
        r"create HorizontalPodAutoscaler/.*: metadata\.generation"
    ),
    "Upstream clears a selfLink in its store, which a dry run skips": r": metadata\.selfLink: ",
    "Kubernetes 1.34 lets empty pod-level resources decide the QoS class": (
        r"spec\.resources = \{\}: status\.qosClass"
    ),
    "Kubernetes 1.34 writes null for no devices": r"ResourceSlice/.*: spec\.devices: None",
    "Kubernetes 1.34 matches devices by a shareID that it then drops": (
        r"shareID = .*: status\.devices"
    ),
    "Podling rounds an overhead to thousandths, like other resources": r": overhead\.podFixed\.cpu",
    "Client certificates have no credential ID here": r"CertificateSigningRequest/.*: spec\.extra",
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
