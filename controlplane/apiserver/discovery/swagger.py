"""OpenAPI v2, made of the v3 documents: one document of everything that is served. Pure.

Clients' generators read it, `kubectl explain --output=plaintext-openapiv2`, and kubectl where it
finds a kind nowhere in v3. Source: the OpenAPI specification 2.0, and kube-openapi's conversion.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from podling.controlplane.apiserver.request.negotiation import OBJECT_TYPES
from podling.kube.objects.meta import Object

_V3, _V2 = "#/components/schemas/", "#/definitions/"
_METHODS = frozenset({"get", "put", "post", "delete", "patch"})


def swagger(documents: Iterable[Object], version: str) -> Object:
    """`documents` are those of the group versions."""
    paths: Object = {}
    definitions: Object = {}
    for document in documents:
        paths |= {path: _path_item(item) for path, item in document["paths"].items()}
        schemas = document["components"]["schemas"]
        definitions |= {name: _schema(one) for name, one in schemas.items()}
    return {
        "swagger": "2.0",
        "info": {"title": "Kubernetes", "version": version},
        "paths": dict(sorted(paths.items())),
        "definitions": dict(sorted(definitions.items())),
    }


def _path_item(item: Object) -> Object:
    shown: Object = {method: _operation(item[method]) for method in item if method in _METHODS}
    if item.get("parameters"):
        shown["parameters"] = list(map(_parameter, item["parameters"]))
    return shown


def _operation(operation: Object) -> Object:
    shown = {key: value for key, value in operation.items() if key.startswith("x-kubernetes-")}
    body = operation.get("requestBody")
    consumes = list(body["content"]) if body and operation["x-kubernetes-action"] == "patch" else []
    return {
        **shown,
        "consumes": consumes or ["*/*"],
        "produces": list(OBJECT_TYPES),
        "parameters": [*_bodies(body), *map(_parameter, operation.get("parameters", ()))],
        "responses": {code: _response(one) for code, one in operation["responses"].items()},
    }


def _response(response: Object) -> Object:
    """All media types have the same schema."""
    content = next(iter(response["content"].values()))
    return {"description": response["description"], "schema": _schema(content["schema"])}


def _bodies(body: Object | None) -> Iterator[Object]:
    if body:
        content = next(iter(body["content"].values()))
        required = {"required": True} if body.get("required") else {}
        yield {"name": "body", "in": "body", **required, "schema": _schema(content["schema"])}


def _parameter(parameter: Object) -> Object:
    """The schema of a parameter stands in the parameter itself."""
    shown = {key: value for key, value in parameter.items() if key != "schema"}
    return {**shown, **parameter["schema"]}


def _schema(value: Any) -> Any:
    """A reference may have a description beside it here, and needs no `allOf` around it."""
    if isinstance(value, list):
        return [_schema(one) for one in value]
    if not isinstance(value, dict):
        return value
    shown = {key: _schema(one) for key, one in value.items()}
    match shown:
        case {"$ref": str(reference)}:
            shown["$ref"] = reference.replace(_V3, _V2)
        case {"allOf": [{"$ref": str(reference)}]}:
            del shown["allOf"]
            shown["$ref"] = reference
    return shown
