"""Asks a cluster for the values that reports must hide. Raises ApiError or Unreachable."""

import base64

from podling.cluster.clients.admin_client import AdminClient
from podling.kube import kinds
from podling.kube.objects import errors, meta, secret_values


def sent_values(api: AdminClient) -> list[bytes]:
    """Return the Secret values that clients sent since the first call, even in failed requests.

    Only in-memory clusters record them, and forks inherit the recording.
    """
    try:
        return list(map(base64.b64decode, api.control("GET", "sent-secrets")["values"]))
    except errors.NotFound:
        return []


def read(api: AdminClient) -> list[bytes]:
    """Return the values that were `sent_values`, and those that are stored in any namespace."""
    values = sent_values(api)
    for secret in api.request("GET", kinds.SECRET.path())["items"]:
        values += secret_values.of(secret, meta.namespace(secret))
    return values
