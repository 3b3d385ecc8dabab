"""The steps for variants of examples/buggy-operator."""

from pathlib import Path

import pytest

from podling.kube import kinds

EXAMPLE = Path(__file__).parents[4] / "examples/buggy-operator"


def install(cluster):
    cluster.apply(EXAMPLE / "manifests.yaml")


def declare(cluster, section, name):
    """Add a text field to the spec or status of Sites."""
    field = f"/spec/versions/0/schema/openAPIV3Schema/properties/{section}/properties/{name}"
    patch = [{"op": "add", "path": field, "value": {"type": "string"}}]
    path = kinds.CUSTOM_RESOURCE_DEFINITION.path("", "sites.example.podling.dev")
    cluster.api.request("PATCH", path, patch, content_type="application/json-patch+json")


def create(cluster):
    cluster.apply(EXAMPLE / "site.yaml")


def move(cluster):
    cluster.patch("site/shop", {"spec": {"host": "store.example.com"}})


async def delete(cluster):
    cluster.delete("site/shop")


def failure_of(explore, *arguments, **options):
    with pytest.raises(pytest.fail.Exception) as caught:
        explore(*arguments, **options)
    return str(caught.value)
