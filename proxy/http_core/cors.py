"""Applies a CORS policy to requests and responses, as the Fetch standard describes. Pure."""

from collections.abc import Sequence

from podling.proxy.http_core.messages import Headers, Request
from podling.proxy.http_core.table import Cors

_METHOD = b"access-control-request-method"


def is_preflight(request: Request) -> bool:
    return request.method == b"OPTIONS" and None not in map(request.header, (b"origin", _METHOD))


def with_headers(headers: Headers, policy: Cors, request: Request) -> Headers:
    """Return a response's headers with those of the policy in place of the endpoint's own."""
    result = [header for header in headers if not header[0].startswith(b"access-control-")]
    result.append((b"vary", b"Origin"))
    origin = request.header(b"origin")
    if origin is None or not any(
        _matches(one, origin.lower(), policy.one_label) for one in policy.origins
    ):
        return result
    anyone = "*" in policy.origins and not policy.credentials and not request.header(b"cookie")
    values = {
        b"allow-origin": b"*" if anyone else origin,
        b"allow-credentials": b"true" if policy.credentials else b"",
        b"expose-headers": _listed(policy.expose, b"" if policy.credentials else b"*"),
    }
    if is_preflight(request):
        # Browsers take `*` literally in a request with credentials, so repeat what they ask for.
        asked = request.header(b"access-control-request-headers")
        values[b"allow-methods"] = _listed(policy.methods, request.header(_METHOD))
        values[b"allow-headers"] = _listed(policy.headers, asked)
        values[b"max-age"] = b"%d" % policy.max_age
    return result + [(b"access-control-" + name, value) for name, value in values.items() if value]


def _listed(values: Sequence[str], for_wildcard: bytes | None) -> bytes:
    return (for_wildcard or b"") if "*" in values else ", ".join(values).encode()


def _matches(pattern: str, origin: bytes, one_label: bool) -> bool:
    before, wildcard, after = pattern.lower().encode().partition(b"*")
    if not wildcard:
        return origin == before
    labels = origin[len(before) : max(0, len(origin) - len(after))]
    fits = bool(labels) and not (one_label and before and b"." in labels)
    return fits and origin.startswith(before) and origin.endswith(after)
