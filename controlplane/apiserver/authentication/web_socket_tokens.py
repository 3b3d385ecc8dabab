"""Extracts a bearer token from a WebSocket's subprotocols, the only header browsers can set.

    Sec-WebSocket-Protocol: v5.channel.k8s.io, base64url.bearer.authorization.k8s.io.dG9rZW4

Source: k8s.io/apiserver `pkg/authentication/request/websocket`.
"""

import base64

from podling.kube.objects import errors

PREFIX = "base64url.bearer.authorization.k8s.io."


def split(protocols: str) -> tuple[str, str]:
    """The token, empty if there is none, and the other subprotocols. Raises errors.Unauthorized."""
    offered = [protocol.strip() for protocol in protocols.split(",")]
    tokens = [protocol for protocol in offered if protocol.startswith(PREFIX)]
    if not tokens:
        return "", protocols
    others = [protocol for protocol in offered if protocol not in tokens]
    encoded = tokens[0].removeprefix(PREFIX)
    # The server has to answer with one of the others.
    if len(tokens) > 1 or not others or "=" in encoded:
        raise errors.Unauthorized()
    try:
        padded = encoded + "=" * (-len(encoded) % 4)
        token = base64.b64decode(padded, altchars=b"-_", validate=True).decode()
    except ValueError:
        raise errors.Unauthorized() from None
    return token, ", ".join(others)
