"""A client certificate as the ssl module reports it."""

from typing import Any


def certificate(**subject: str) -> dict[str, Any]:
    return {"subject": tuple(((attribute, value),) for attribute, value in subject.items())}
