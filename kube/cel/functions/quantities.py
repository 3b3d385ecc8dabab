"""The CEL quantity library: `quantity('1.5Gi').isGreaterThan(quantity('1G'))`."""

import re

from podling.kube.cel.functions.function import Function, OpaqueType, method
from podling.kube.objects.quantity import NANO, Quantity, QuantityError, parse

TYPE = OpaqueType(
    "kubernetes.Quantity",
    dump=lambda quantity: str(quantity.nanos),
    load=lambda text: Quantity(int(text)),
)
_Q = TYPE.name
_INTEGERS = range(-(2**63) + 2, 2**63 - 1)  # what is more was cut to the largest quantity
_BLANK = re.compile(r"\s")


def _parse(text: str) -> Quantity:
    if _BLANK.search(text):
        raise QuantityError(
            "quantities must match the regular expression "
            "'^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
        )
    return parse(text)


def _is_quantity(text: str) -> bool:
    try:
        _parse(text)
    except QuantityError:
        return False
    return True


def _is_integer(quantity: Quantity) -> bool:
    return quantity.nanos % NANO == 0 and quantity.nanos // NANO in _INTEGERS


def _as_integer(quantity: Quantity) -> int:
    if not _is_integer(quantity):
        raise ValueError("cannot convert value to integer")
    return quantity.nanos // NANO


def _compare(one: Quantity, other: Quantity) -> int:
    return (one > other) - (one < other)


def _whole(units: int) -> Quantity:
    return Quantity(units * NANO)


FUNCTIONS = (
    Function("quantity", ("string",), _Q, _parse),
    Function("isQuantity", ("string",), "bool", _is_quantity),
    Function("sign", (_Q,), "int", lambda quantity: _compare(quantity, Quantity(0))),
    method(_Q, "isInteger", (), "bool", _is_integer),
    method(_Q, "asInteger", (), "int", _as_integer),
    method(_Q, "asApproximateFloat", (), "double", float),
    method(_Q, "isGreaterThan", (_Q,), "bool", lambda one, other: one > other),
    method(_Q, "isLessThan", (_Q,), "bool", lambda one, other: one < other),
    method(_Q, "compareTo", (_Q,), "int", _compare),
    method(_Q, "add", (_Q,), _Q, lambda one, other: one + other),
    method(_Q, "add", ("int",), _Q, lambda one, units: one + _whole(units)),
    method(_Q, "sub", (_Q,), _Q, lambda one, other: one - other),
    method(_Q, "sub", ("int",), _Q, lambda one, units: one - _whole(units)),
)
