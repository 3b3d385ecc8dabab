"""Builds the error that Go's JSON decoder gives for a value of the wrong type. Pure.

    json: cannot unmarshal number into Go struct field EnvVar.spec.env.value of type string

Clients know these messages. They name the innermost struct, and the path from the root without list
indexes and map keys.
"""

from collections.abc import Iterable
from typing import Any

from podling.kube import schema_table
from podling.kube.schema_table import Field, Form

_VALUES = {str: "string", dict: "object", list: "array", bool: "bool", type(None): "null"}
_TYPES = {
    Form.STRING: "string",
    Form.BOOLEAN: "bool",
    Form.BYTES: "[]uint8",
    Form.NUMBER: "float64",
    Form.TIME: "v1.Time",
    Form.MICRO_TIME: "v1.MicroTime",
    Form.QUANTITY: "resource.Quantity",
    Form.FREE: "map[string]interface {}",
}


def text(root: str, steps: Iterable[str | int], value: Any) -> str:
    """Return the message. `root` is the object's type; `steps` are field names, indexes and
    `[key]`s.
    """
    rule, struct, names = Field(Form.STRUCT, root), _short(root), list[str]()
    for step in steps:
        if isinstance(step, int) or step.startswith("["):
            assert rule.item is not None
            rule = rule.item
        else:
            struct = _short(rule.type_name)
            rule = schema_table.find(rule.type_name).fields[step]
            names.append(step)
    found = f"json: cannot unmarshal {_value(value, rule.form)} into Go"
    if rule.form is Form.INT_OR_STRING:
        return f"{found} value of type int32"
    if not names:
        return f"{found} value of type {_go_type(rule)}"
    return f"{found} struct field {struct}.{'.'.join(names)} of type {_go_type(rule)}"


def _value(value: Any, expected: Form) -> str:
    if type(value) in (int, float):
        wants_integer = expected in (Form.INTEGER, Form.INT_OR_STRING)
        return f"number {value}" if wants_integer else "number"
    return _VALUES.get(type(value), type(value).__name__)


def _go_type(rule: Field) -> str:
    match rule.form:
        case Form.INTEGER:
            return f"int{rule.bits}"
        case Form.STRUCT:
            return ".".join(rule.type_name.split(".")[-2:])
        case Form.LIST | Form.MAP if rule.item is not None:
            return ("[]" if rule.form is Form.LIST else "map[string]") + _go_type(rule.item)
    return _TYPES.get(rule.form, "interface {}")


def _short(type_name: str) -> str:
    return type_name.rpartition(".")[2]
