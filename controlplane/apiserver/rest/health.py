"""Formats the responses of /livez, /readyz and /healthz. Pure.

    /readyz                 "ok", or a list of all checks if one fails
    /readyz?verbose         lists all checks
    /readyz?exclude=etcd    skips a check; may be repeated
    /readyz/etcd            runs one check

Sources: the Kubernetes document "Kubernetes API health endpoints", and upstream's `server/healthz`.
"""

from collections.abc import Mapping
from urllib.parse import parse_qs

from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.kube.objects import errors

TEXT = "text/plain; charset=utf-8"


def answer(name: str, checks: Mapping[str, str], request: ApiRequest) -> ApiResponse:
    """Return the response for all checks. `checks` maps each name to its failure, or to ""."""
    excluded = excluded_checks(request)
    looked_at = {check: why for check, why in checks.items() if check not in excluded}
    failed = any(looked_at.values())
    if not failed and "verbose" not in request.query:
        return text("ok")
    lines = [_line(check, why, check in excluded) for check, why in checks.items()]
    if unknown := sorted(excluded - checks.keys()):
        listed = ", ".join(f'"{one}"' for one in unknown)
        lines.append(f"warn: some health checks cannot be excluded: no matches for {listed}")
    verdict = f"{name} check {'failed' if failed else 'passed'}"
    return text("\n".join((*lines, verdict, "")), status=500 if failed else 200)


def excluded_checks(request: ApiRequest) -> set[str]:
    """The names in the request's `exclude` parameters."""
    given = parse_qs(request.raw_query).get("exclude") or [request.query.get("exclude", "")]
    return {one.strip() for each in given for one in each.split(",")} - {""}


def answer_one(check: str, checks: Mapping[str, str]) -> ApiResponse:
    """Return the response for one named check. Raises errors.NotFound if it is unknown."""
    if check not in checks:
        raise errors.NotFound()
    if why := checks[check]:
        return text(f"internal server error: {why}\n", status=500)
    return text("ok")


def _line(check: str, why: str, is_excluded: bool) -> str:
    if is_excluded:
        return f"[+]{check} excluded: ok"
    return f"[-]{check} failed: {why}" if why else f"[+]{check} ok"


def text(body: str, status: int = 200) -> ApiResponse:
    """Return a plain-text response."""
    return ApiResponse(
        status, body.encode(), content_type=TEXT, headers={"X-Content-Type-Options": "nosniff"}
    )
