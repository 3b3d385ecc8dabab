"""Lets generated requests get further than the first check, which nearly all would fail."""

from typing import Any

import schemathesis

NAME = "a"
"""Of the object that the test has made of each kind."""


def before_call(context: Any, case: Any, kwargs: Any) -> None:
    """Address an object that exists; of a request with a body, try the body and not the options."""
    if "name" in case.path_parameters:
        case.path_parameters["name"] = NAME
    if case.method in ("POST", "PUT", "PATCH"):
        case.query = {"fieldManager": "fuzzer"}
    if case.method != "GET":
        case.query["dryRun"] = "All"
    if isinstance(case.body, dict) and case.method != "DELETE":
        for field in ("apiVersion", "kind"):
            case.body.pop(field, None)
        metadata = case.body.setdefault("metadata", {})
        if isinstance(metadata, dict):
            for field in ("namespace", "resourceVersion", "uid"):
                metadata.pop(field, None)
            metadata["name"] = case.path_parameters.get("name", "new")


schemathesis.hook(before_call)
