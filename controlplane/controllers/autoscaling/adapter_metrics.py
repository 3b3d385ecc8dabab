"""Reads Pods, Object and External metrics from the metrics adapters behind the aggregation layer.

Source: k8s.io/metrics, for the paths of custom.metrics.k8s.io and external.metrics.k8s.io.
"""

from collections.abc import Mapping
from urllib.parse import quote

import orjson

from podling.controlplane.controllers.autoscaling.autoscaler_replicas import MetricError
from podling.controlplane.controllers.served_kinds import ServedKinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import label_selectors, quantity
from podling.kube.objects.errors import ApiError, NotFound
from podling.kube.objects.meta import Object

VERSIONS = {"custom": ("v1beta2", "v1beta1"), "external": ("v1beta1",)}
"""The versions of each API that can be read, the preferred one first."""


class AdapterMetrics:
    """A client of both APIs. Values are in thousandths. Every method raises MetricError."""

    def __init__(self, client: Client, served: ServedKinds) -> None:
        self._client = client
        self._served = served

    async def of_pods(self, metric: Object, namespace: str, selector: str) -> dict[str, int]:
        """Return a metric of each selected pod, by the pod's name."""
        query = {"labelSelector": selector, "metricLabelSelector": selector_of(metric)}
        path = ("namespaces", namespace, "pods", "*", metric["name"])
        return dict(await self._read("custom", path, query))

    async def of_object(self, metric: Object, namespace: str, described: Object) -> int:
        """Return a metric of the object that a CrossVersionObjectReference names."""
        group, name = (described.get("apiVersion") or "").rpartition("/")[0], described["kind"]
        kind = next(
            (one for one in self._served.kinds if (one.group, one.kind) == (group, name)), None
        )
        if kind is None:
            raise MetricError(f'no matches for kind "{name}" in group "{group}"')
        resource = f"{kind.plural}.{group}" if group else kind.plural
        # As upstream, an autoscaler can see the metrics of no namespace but its own.
        within = ("metrics",) if resource == "namespaces" else (resource, described["name"])
        path = ("namespaces", namespace, *within, metric["name"])
        found = await self._read("custom", path, {"metricLabelSelector": selector_of(metric)})
        if len(found) > 1:
            text = f"the custom metrics API server returned {len(found)} results"
            raise MetricError(f"{text} when we asked for exactly one")
        return found[0][1]

    async def external(self, metric: Object, namespace: str) -> int:
        """Return the sum of all series of an external metric."""
        path, query = (
            ("namespaces", namespace, metric["name"]),
            {"labelSelector": selector_of(metric)},
        )
        return sum(value for _, value in await self._read("external", path, query))

    async def _read(
        self, api: str, parts: tuple[str, ...], query: Mapping[str, str]
    ) -> list[tuple[str, int]]:
        """Return the name of the described object, if any, and the value of each item."""
        path = "/".join(quote(part, safe="*") for part in parts)
        failure = f"unable to fetch metrics from {api} metrics API"
        try:
            given = {name: value for name, value in query.items() if value}
            root = await self._root(api, parts[-1])
            response = await self._client.raw("GET", f"{root}/{path}", query=given)
            found = [
                (
                    (item.get("describedObject") or {}).get("name", ""),
                    quantity.parse(item["value"]).milli_value(),
                )
                for item in orjson.loads(response.body).get("items") or ()
            ]
        except (ApiError, TransportError, MetricError) as error:
            raise MetricError(f"{failure}: {error}") from error
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise MetricError(f"{failure}: the response is malformed: {error!r}") from error
        if not found:
            raise MetricError(f"no metrics returned from {api} metrics API")
        return found

    async def _root(self, api: str, metric: str) -> str:
        """Return the path of the best version that is registered."""
        group, served = f"{api}.metrics.k8s.io", []
        try:
            document = orjson.loads((await self._client.raw("GET", f"/apis/{group}")).body)
            served = [each["version"] for each in document["versions"]]
        except NotFound:
            pass
        for version in VERSIONS[api]:
            if version in served:
                return f"/apis/{group}/{version}"
        if api == "external":
            raise MetricError(
                f"the server could not find the requested resource (get {metric}.{group})"
            )
        raise MetricError(f"no {api} metrics API ({group}) registered")


def selector_of(metric: Object) -> str:
    """Return the selector of a MetricIdentifier as text. Raises MetricError."""
    try:
        return (
            str(label_selectors.from_object(metric["selector"])) if metric.get("selector") else ""
        )
    except label_selectors.SelectorError as error:
        raise MetricError(f"invalid selector of the metric: {error}") from None
