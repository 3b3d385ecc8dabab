"""The differences from the recorded answers that fail no test.

Each reason has a pattern for the line `STEP -> PATH: KUBERNETES / PODLING`.
"""

import re

WORDING = {
    "Each parser explains a malformed text in its own words": (
        r"body\.message: .*(max depth|strconv\.Parse|continue key is not valid|found '=')"
        r"|causes\[\]: 'patch: unrecognized type"
        r"|causes\[\]: .*Syntax error: .* / .*Syntax error: "
    ),
    "Upstream reads a body of another version, and warns about its fields before refusing it": (
        r"\{apiVersion: autoscaling/v1\} -> warnings: \['unknown field.* / \[\]$"
    ),
    "A node port that is named twice is a duplicate here, where upstream has allocated it first": (
        r"already allocated .* / .*nodePort: Duplicate value"
    ),
    "Upstream names its Go types": (r"body\.message: '(invalid object type|.* is registered for )"),
    "Upstream does not say why a JSON patch fails": (
        r"^json .* -> body\.message: 'the server rejected"
    ),
    "Upstream answers an unknown path in plain text": (
        r"body: '404 page not found|type: 'text/plain' / 'application/json'"
    ),
    "Upstream shows an invalid struct or list as Go has it": (
        r'causes\[\]: .(\S+): Invalid value: (\[?\{"[A-Z].*[]}]|null): (.*). / .\1: .*: \3.$'
    ),
    "A single converted object is described like an item of a list": (
        r"body\.message: .* returned invalid object: (.*) / .* at index 0: \1$"
    ),
    "A missing upgrade is noticed before a missing node": (
        r"does not have a host assigned' / 'Upgrade request required"
    ),
    "A pod without an address is called so": r"'address not allowed' / 'pod a has no address yet'",
    "Supported values are sorted here, and a strategy's error names its type": (
        r"causes\[\]: 'spec\.(restartPolicy|strategy): Unsupported value"
    ),
}
"""Both sides refuse these with the same code."""

LATER_VERSIONS = {
    "A failed rule shows the value instead of its type": (
        r'(causes|warnings)\[\]: .(\S+): Invalid value: "\w+": (.*). / .\2: Invalid value: .*\3.$'
    ),
    "An address may not have leading zeros": r"code: 20. accepted / 422 .*must not have leading 0s",
    "Webhooks see the newest form of an object": (
        r"(statefulsets|autoscalers.v.|csidrivers|csinodes)/.* -> reviews\[\]\S+"
        r"\.(maxUnavailable|generation|preventPodSchedulingIfMissing|status): '<absent>'"
    ),
    "Other formats than those of strings are checked, and those of names are known": (
        r"type: (integer|number|boolean|string, format: k8s).* -> warnings: .*unrecognized format"
    ),
    "Managers are dropped if more text follows the key of an item": (
        r'(?<=[}"]) \{"a":"b"\}.* -> body\.metadata\.managedFields'
    ),
    "An object that an update creates is not being deleted": (
        r"^(put|apply) .*deletionGracePeriodSeconds: 30.* -> body\.metadata\.\S*deletion"
    ),
    "A write to the status takes no field of the spec from a manager of another version": (
        r"^(edit|merge) widgets/a/status\S* \{spec: \{a: .* -> body\.metadata\.(managed|resourceV)"
    ),
}
"""Podling follows Kubernetes 1.37 here, also where it acts as the recorded version."""

BEHAVIOR = {
    "Upstream reports a client's mistake as an internal error": r"code: 500 .* / 4\d\d ",
    "Removing the last finalizer returns the revision of the deletion": (
        r"finalizers: (null|\[\]).* -> body\.metadata\.resourceVersion"
    ),
    "A patch with another UID is a conflict, on which nodes of earlier releases rely": (
        r"code: 422 .*metadata\.uid.* / 409 "
    ),
    "Checks of the authorizer cost nothing, so that stored policies keep admitting": (
        r"code: .*((authorizer|composited).*cost limit exceeded|forbidden: .*cost budget).* / 20"
    ),
    "Wrong types in embedded metadata are found by validation": (
        r"code: 400 .*\.metadata: Invalid value.* / 422 "
    ),
    "Webhooks see no time for the new manager of a Scale": (
        r"/scale .* -> reviews\[\]\.object\.metadata\.managedFields\[\]\.time: .* / '<absent>'"
    ),
    "Rules for the items of an object are ignored, so that its stored objects stay writable": (
        r"code: 422 .*rule compiler initialization error.* / 200"
        r"|causes: .*rules were not checked.*must be of type object: \"array\".* / "
    ),
    "A custom resource may leave out its kind, as programs for earlier releases do": (
        r"code: 400 .*Object 'Kind' is missing.* / 422 "
    ),
    "Webhooks see no empty fields and no identity in a TokenRequest": (
        r"/token .* -> reviews\[\]\.object\.(status|spec\.bound|metadata\.(uid|creat)).*'<absent>'$"
    ),
    "A stream has stdout and stderr by default, as programs for earlier releases expect": (
        r"/(attach|exec)\S* -> reviews\[\]\.object\.std(out|err): '<absent>' / True"
    ),
    "Validating webhooks see the options of a namespace's deletion as they were sent": (
        r"^delete namespaces/.* -> reviews\[\]\.options\.preconditions: .* / '<absent>'"
    ),
    "An empty list of a slice is the same as none": (
        r"endpointslices/.* -> \S+\b(endpoints|ports): (\[\] / None|\{\} / '<absent>')"
        r"|resourceslices/.* -> \S+\.devices: None / '<absent>'"
    ),
    "A write to the status of a ResourceClaim does not own the metadata that it cannot change": (
        r"resourceclaims/\S+/status.* -> body\.metadata\.(managedFields|resourceVersion)"
    ),
    "A write that changes nothing is accepted, whatever the schema says about its version": (
        r"^merge .* -> code: 422 .*apiVersion in body should match.* / 200"
    ),
    "An empty list in discovery or in a table is the same as none": (
        r"-> body\.(versions\[\]\.resources: '<absent>'|rows: None) / \[\]$"
    ),
    "A definition adds nothing to a built-in group, and is itself stored as v1": (
        r"^(pick|get) /apis.*apiextensions\.k8s\.io\S* -> body\.(preferredV|versions:|\S+Hash)"
    ),
    "The resources of the core group name their API version, as those of other groups do": (
        r"^get /api/v1 -> body\.apiVersion: '<absent>'"
    ),
    "Two ports of a new Service may share a node port, as programs for earlier releases expect": (
        r"^post .*nodePort: (\d+).*UDP, nodePort: \1.* -> code: 422 .*already allocated.* / 201"
    ),
    "Any patch may say that it forces nothing, as programs for earlier releases may": (
        r"force=false .* -> code: 422 .*non-apply patch.* / 200"
    ),
    "Discovery names the group and version of each kind, as programs for earlier releases expect": (
        r"^pick .* -> body\S*\.responseKind\.(group|version): '' / "
    ),
    "A client that accepts both protobuf and JSON gets JSON, which costs less here": (
        r"Accept=\S*protobuf,application/json .* -> (body: None / |type: .* / 'application/json')"
    ),
    "Storage capacities keep the columns that earlier releases have shown": (
        r"^get csistoragecapacities.* -> body\.columnDefinitions"
    ),
    "Webhooks learn the name of each object of a deleted collection": (
        r"^delete .* -> reviews\[\]\.name: '<absent>'"
    ),
    "Either name for partial metadata serves for an object and for a list": (
        r"^get .*as=Partial.* -> code: .* is (not )?a list.* / 200"
    ),
    "Upstream cannot track the managers of a set of objects": (
        r"set: \[\{.* -> body\.metadata\.managedFields: '<absent>'"
    ),
}


def is_excused(line):
    line = line.replace("\\'", "'")  # `repr` escapes these only beside double quotes.
    patterns = (WORDING | LATER_VERSIONS | BEHAVIOR).values()
    return any(re.search(pattern, line, re.DOTALL) for pattern in patterns)
