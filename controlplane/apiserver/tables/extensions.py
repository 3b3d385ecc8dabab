"""Table columns for webhooks, admission policies, flow control and API extensions."""

from typing import Any

from podling.controlplane.apiserver.tables.columns import AGE, NAME, number, text
from podling.controlplane.apiserver.tables.field_cells import (
    NONE,
    UNSET,
    count,
    field,
    fields,
)
from podling.kube.objects import conditions, label_selectors
from podling.kube.objects.meta import Object


def _param_kind(obj: Object) -> str:
    found = field("spec.paramKind", None)(obj)
    return f"{found.get('apiVersion')}/{found.get('kind')}" if found else UNSET


def _param_ref(obj: Object) -> str:
    found = field("spec.paramRef", None)(obj)
    if found is None:
        return UNSET
    if found.get("name"):
        return f"{found.get('namespace') or '*'}/{found['name']}"
    return str(label_selectors.from_object(found.get("selector")))


def _dangling(obj: Object) -> str:
    found = conditions.of(obj, "Dangling")
    return "?" if found is None else str(found.get("status"))


def _service(obj: Object) -> str:
    found = field("spec.service", None)(obj)
    return f"{found.get('namespace')}/{found.get('name')}" if found else "Local"


def _available(obj: Object) -> str:
    found = conditions.of(obj, "Available") or {"status": conditions.UNKNOWN}
    if found["status"] == conditions.TRUE or not found.get("reason"):
        return str(found["status"])
    return f"{found['status']} ({found['reason']})"


def _migrated(obj: Object) -> str:
    group, resource = (field(f"spec.resource.{part}")(obj) for part in ("group", "resource"))
    return f"{resource}.{group}" if group else str(resource)


def _progress(obj: Object) -> str:
    reached = ("Running", "Failed", "Succeeded")
    found: Any = [each for each in reached if conditions.status_of(obj, each) == conditions.TRUE]
    return found[-1] if found else "Unknown"


WEBHOOKS = fields(NAME, (number("Webhooks", "How many there are."), count("webhooks")), AGE)

_PARAM_KIND = (text("ParamKind", "Kind of the objects that say more."), _param_kind)
VALIDATING_POLICIES = fields(
    NAME, (number("Validations", "How many rules there are."), count("spec.validations")),
    _PARAM_KIND, AGE,
)  # fmt: skip
MUTATING_POLICIES = fields(
    NAME, (number("Mutations", "How many changes there are."), count("spec.mutations")),
    _PARAM_KIND, AGE,
)  # fmt: skip
POLICY_BINDINGS = fields(
    NAME,
    (text("PolicyName", "The policy."), "spec.policyName"),
    (text("ParamRef", "The objects that say more."), _param_ref),
    AGE,
)

FLOW_SCHEMAS = fields(
    NAME,
    (text("PriorityLevel", "The level of the requests that match."),
     "spec.priorityLevelConfiguration.name"),
    (text("MatchingPrecedence", "The lowest that matches counts."), "spec.matchingPrecedence"),
    (text("DistinguisherMethod", "The method that distinguishes flows."),
     field("spec.distinguisherMethod.type", NONE)),
    AGE,
    (text("MissingPL", "Whether there is no such priority level."), _dangling),
)  # fmt: skip

_QUEUING = "spec.limited.limitResponse.queuing"
PRIORITY_LEVELS = fields(
    NAME,
    (text("Type", "Whether requests of the level have a limit."), "spec.type"),
    (text("NominalConcurrencyShares", "The level's part of the server."),
     field("spec.limited.nominalConcurrencyShares", NONE)),
    (text("Queues", "How many queues there are."), field(f"{_QUEUING}.queues", NONE)),
    (text("HandSize", "How many queues a flow may use."), field(f"{_QUEUING}.handSize", NONE)),
    (text("QueueLengthLimit", "How many requests wait in a queue."),
     field(f"{_QUEUING}.queueLengthLimit", NONE)),
    AGE,
)  # fmt: skip

API_SERVICES = fields(
    NAME,
    (text("Service", "Who serves the API."), _service),
    (text("Available", "Whether it is served."), _available),
    AGE,
)

STORAGE_MIGRATIONS = fields(
    NAME,
    (text("Resource", "The resource that is migrated."), _migrated),
    (text("Status", "How far it is."), _progress),
)
