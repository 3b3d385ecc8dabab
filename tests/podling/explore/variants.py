"""The steps for variants of examples/buggy-operator."""

from pathlib import Path

import pytest

EXAMPLE = Path(__file__).parents[3] / "examples/buggy-operator"


def install(cluster):
    cluster.apply(EXAMPLE / "manifests.yaml")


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
