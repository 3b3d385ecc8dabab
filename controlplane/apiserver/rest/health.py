"""What /livez, /readyz and /healthz answer: all checks together, or one by its name. Pure.

    /readyz                 ok, or every check if one fails
    /readyz?verbose         every check
    /readyz?exclude=etcd    without one; may be given several times
    /readyz/etcd            one alone

Source: the Kubernetes document "Kubernetes API health endpoints", and upstream's `server/healthz`.
"""

from collections.abc import Mapping
from urllib.parse import parse_qs

from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.kube.objects import errors

TEXT = "text/plain; charset=utf-8"


def answer(name: str, checks: Mapping[str, str], request: ApiRequest) -> ApiResponse:
    """`checks`: name -> why it fails; "" if it does not."""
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
    """Raises errors.NotFound."""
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
    """Text that is read by people and probes."""
    return ApiResponse(
        status, body.encode(), content_type=TEXT, headers={"X-Content-Type-Options": "nosniff"}
    )
