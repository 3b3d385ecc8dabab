"""Serves the non-resource paths: health, version, metrics, and those of `documents`.

/             lists the available paths
/livez        the process responds
/readyz       the store responds, the cache is loaded, and the server is not stopping
/healthz      the same as /readyz
/metrics/slis the results of those checks, for Prometheus
/debug/state  the internal state of the process, for administrators
/version      the Kubernetes version that this server is compatible with
"""

import platform
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass

import orjson

from podling.aiokit.monitoring import metrics_text
from podling.aiokit.system import architectures
from podling.controlplane.apiserver.readiness import STORE, Checks, Readiness
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.rest import health
from podling.controlplane.apiserver.rest.documents import RestDocuments
from podling.kube import component_metrics
from podling.kube.cel import availability
from podling.kube.objects import errors
from podling.kube.versions import Version

METRICS_TEXT = metrics_text.CONTENT_TYPE
ALIVE: Mapping[str, str] = {"ping": ""}
"""The checks of `/livez`: a server that responds at all does not need a restart."""


async def _no_state() -> Mapping[str, object]:
    return {}


async def _no_metrics() -> bytes:
    return b""


@dataclass(frozen=True, slots=True)
class StoreReports:
    """Status and metrics of a store that belongs to this server. Both raise StorageError."""

    state: Callable[[], Awaitable[Mapping[str, object]]] = _no_state
    """Returns the state of each store component, as JSON-compatible values."""
    metrics: Callable[[], Awaitable[bytes]] = _no_metrics
    """Returns metrics in Prometheus text format, whose names must differ from the server's own."""


class RestPaths:
    """Handles requests for non-resource paths, such as `/readyz` and `/version`."""

    def __init__(
        self,
        documents: RestDocuments,
        readiness: Readiness,
        metrics: Callable[[str], bytes],
        store: StoreReports,
        version: Mapping[str, str],
    ) -> None:
        self._documents = documents
        self._readiness = readiness
        self._metrics = metrics
        self._store = store
        self._version = version

    async def handle(self, request: ApiRequest, route: Route) -> ApiResponse:
        if request.method not in ("GET", "HEAD"):
            raise errors.MethodNotAllowed(verb=request.method.lower())
        root, check = _split(route.path)
        match root:
            case "/" if not check:
                paths = {"paths": self._all_paths()}
                return ApiResponse(200, orjson.dumps(paths, option=orjson.OPT_INDENT_2))
            case "/livez" | "/healthz" | "/readyz":
                checks = ALIVE if root == "/livez" else await self._checks(check, request)
                if check:
                    return health.answer_one(check, checks)
                return health.answer(root.strip("/"), checks, request)
            case "/version":
                return ApiResponse(200, orjson.dumps(self._version, option=orjson.OPT_INDENT_2))
            case "/debug" if route.path.rstrip("/") == "/debug/state":
                state = {**await self._store.state(), "has_cel": availability.is_installed()}
                return ApiResponse(200, orjson.dumps(state, option=orjson.OPT_INDENT_2))
            case "/metrics" if check == "slis":
                checks = await self._readiness.check()
                endpoints = {"livez": ALIVE, "healthz": checks, "readyz": checks}
                text = metrics_text.render(component_metrics.health_checks(endpoints))
                return ApiResponse(200, text, content_type=METRICS_TEXT)
            case "/metrics":
                name = request.query.get("name[]", "")
                text = self._metrics(name) + (b"" if name else await self._store.metrics())
                return ApiResponse(200, text, content_type=METRICS_TEXT)
        return await self._documents.answer(request, route)

    async def _checks(self, only: str, request: ApiRequest) -> Checks:
        """Run the readiness checks, reading from the store only if the response depends on it."""
        needs_store = only == STORE if only else STORE not in health.excluded_checks(request)
        return await self._readiness.check() if needs_store else self._readiness.local()

    def _all_paths(self) -> list[str]:
        checks = self._readiness.local()
        health_paths = {
            "/livez": ALIVE,
            "/healthz": checks,
            "/readyz": checks,
        }
        named = [f"{root}/{check}" for root, each in health_paths.items() for check in each]
        documents = self._documents.paths()
        return sorted((*health_paths, *named, *documents, "/debug/state", "/metrics", "/version"))


def _split(path: str) -> tuple[str, str]:
    """The first part of a path, and the rest."""
    first, _, rest = path.strip("/").partition("/")
    return f"/{first}", rest


def version_info(kubernetes: Version, podling_version: str) -> dict[str, str]:
    """Return the body of `/version` (apimachinery's version.Info), whose numbers are strings."""
    return {
        "major": "1",
        "minor": str(kubernetes.minor),
        "gitVersion": f"{kubernetes}+podling-{podling_version}",
        "gitCommit": "",
        "gitTreeState": "clean",
        "buildDate": "2026-01-01T00:00:00Z",
        "goVersion": f"{platform.python_implementation()} {platform.python_version()}",
        "compiler": "python",
        "platform": f"{platform.system().lower()}/{architectures.in_go(platform.machine())}",
    }
