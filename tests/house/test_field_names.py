"""Checks the field names that the source reads against Kubernetes' schema.

Objects are dictionaries, so a misspelled or misplaced name in `.get()` fails silently, and so does
an `or` that takes a zero for "unset". The source also reads other formats, whose keys are left
alone unless they look like such a mistake.
"""

import ast
import functools
from collections import defaultdict
from typing import NamedTuple

import pytest

from podling.kube import schema_table
from podling.kube.schema_table import Form
from tests.fields import REPOSITORY

pytestmark = pytest.mark.ci

FLOORS = ("aiokit", "kube", "controlplane", "node", "proxy", "podling")
SHORTEST = 5
"""Shorter names are too near to each other to tell a misspelling."""

OTHER_NAMES = {
    "architectures", "auths", "cause", "certificates", "cgroup", "claim", "components", "condition",
    "endpoint", "errno", "errors", "fired", "height", "label", "levels", "messages", "objects",
    "parentRefs", "passed", "patch", "persistentvolumeclaim", "persistentvolumeclaims", "read",
    "replica", "result", "scheduler", "schemas", "score", "serviceaccount", "serviceaccounts",
    "services", "shared", "stage", "subject", "targetRefs", "terms", "usage", "validation",
    "warnings", "extras", "requires",
}  # fmt: skip
"""Keys of other formats that resemble a field."""
OTHER_PAIRS = {
    "backend.clientCertificateRef", "config.Labels", "metadata.properties", "spec.addresses",
    "spec.allowedListeners", "spec.controllerName", "spec.gatewayClassName", "spec.hostnames",
    "spec.infrastructure", "spec.listeners", "spec.options", "spec.parametersRef",
    "spec.parentRefs", "spec.targetRefs", "spec.unknown", "spec.validation", "state.busy",
    "status.ancestors", "status.parents", "source.editable", "source.registry",
}  # fmt: skip
"""Keys of other formats whose parent has the name of a field."""
ZERO_IS_NO_VALUE = {
    "count", "expirationSeconds", "failureThreshold", "matchingPrecedence", "minDomains",
    "periodSeconds", "port", "successThreshold", "timeoutSeconds",
}  # fmt: skip
"""Numbers whose zero Kubernetes refuses or replaces with the default."""


class Read(NamedTuple):
    place: str
    name: str
    parent: str | None
    """The key under which the dictionary was found, if the same expression shows it."""
    has_fallback: bool
    """Whether `or` replaces its zero with another number or with True."""


def key_and_holder(node):
    match node:
        case (
            ast.Subscript(holder, ast.Constant(str(key)))
            | ast.Compare(ast.Constant(str(key)), [ast.In() | ast.NotIn()], [holder])
            | ast.Call(
                ast.Attribute(holder, "get" | "pop" | "setdefault"), [ast.Constant(str(key)), *_]
            )
        ):
            return key, holder
        case ast.BoolOp(ast.Or(), [first, ast.Dict([])]):
            return key_and_holder(first)
    return None, None


def is_other_than_zero(node):
    if isinstance(node, ast.Name):
        return node.id.isupper()
    return isinstance(node, ast.Constant) and isinstance(node.value, int | float) and node.value


def reads_in(source, file):
    replaced = set()
    for node in ast.walk(ast.parse(source)):  # It visits an expression before its parts.
        if isinstance(node, ast.BoolOp):
            if isinstance(node.op, ast.Or) and is_other_than_zero(node.values[1]):
                replaced.add(node.values[0])
            continue
        name, holder = key_and_holder(node)
        if name and name.isidentifier():
            yield Read(f"{file}:{node.lineno}", name, key_and_holder(holder)[0], node in replaced)


@functools.cache
def reads():
    paths = (path for floor in FLOORS for path in (REPOSITORY / floor).rglob("*.py"))
    return [
        read
        for path in paths
        if "_pb2" not in path.name
        for read in reads_in(path.read_text(), path.relative_to(REPOSITORY))
    ]


@functools.cache
def fields():
    """Return all fields of the schema by their names."""
    found = defaultdict(list)
    for holder in schema_table.openapi_types():
        for name, field in schema_table.find(holder).fields.items():
            found[name].append(field)
    return dict(found)


def slips(name):
    """Two names share one of these if they differ in case, in one letter or by a swap of two."""
    name = name.lower()
    return {name, *(name[:index] + name[index + 1 :] for index in range(len(name)))}


def is_camel_case(name):
    return name[0].islower() and "_" not in name


def misspelled(found):
    near = {slip for name in fields() if len(name) >= SHORTEST for slip in slips(name)}
    return {
        read.name: read.place
        for read in found
        if read.name not in fields() and is_camel_case(read.name) and near & slips(read.name)
    }


def misplaced(found):
    @functools.cache
    def can_hold(parent, name):
        return any(
            field.form in (Form.MAP, Form.FREE, Form.ANY)
            or (field.form is Form.STRUCT and name in schema_table.find(field.type_name).fields)
            for field in fields()[parent]
        )

    def is_struct(name):
        return any(field.form is Form.STRUCT for field in fields().get(name, ()))

    return {
        f"{read.parent}.{read.name}": read.place
        for read in found
        if is_struct(read.parent) and not can_hold(read.parent, read.name)
    }


def zeros_taken_for_unset(found):
    numbers = (Form.INTEGER, Form.BOOLEAN, Form.INT_OR_STRING)
    return {
        read.name: read.place
        for read in found
        if read.has_fallback and any(each.form in numbers for each in fields().get(read.name, ()))
    }


@pytest.mark.parametrize(
    ("check", "excused"),
    [
        (misspelled, OTHER_NAMES),
        (misplaced, OTHER_PAIRS),
        (zeros_taken_for_unset, ZERO_IS_NO_VALUE),
    ],
)
def test_the_source_reads_fields_as_the_schema_has_them(check, excused):
    assert {name: place for name, place in check(reads()).items() if name not in excused} == {}


@pytest.mark.parametrize(
    ("check", "wrong", "right"),
    [
        (misspelled, 'spec.get("concurencyPolicy")', 'spec.get("concurrencyPolicy")'),
        (misspelled, '"podIp" in status', '"podIP" in status'),
        (misspelled, 'spec["repilcas"]', 'claims["exp"]'),
        (misplaced, 'pod["spec"].get("podIP")', 'pod["status"].get("podIP")'),
        (misplaced, '(pod.get("metadata") or {})["phase"]', 'pod["metadata"]["labels"]["phase"]'),
        (zeros_taken_for_unset, 'ref.get("weight") or 1', 'ref.get("weight", 1)'),
        (zeros_taken_for_unset, 'spec.get("replicas") or DEFAULT', 'spec.get("replicas") or 0'),
    ],
)
def test_each_check_notices_its_mistake(check, wrong, right):
    assert check(reads_in(wrong, "wrong.py"))
    assert not check(reads_in(right, "right.py"))
