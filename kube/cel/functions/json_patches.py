"""The CEL library `jsonpatch`, which only mutating admission policies may use."""

from podling.kube.cel.functions.function import Function

NAME = "jsonpatch"


def _escape_key(key: str) -> str:
    return key.replace("~", "~0").replace("/", "~1")


FUNCTIONS = (Function("jsonpatch.escapeKey", ("string",), "string", _escape_key),)
