"""Maintains Prometheus' target files: the nodes, and what the cluster's ServiceMonitors select.

kopf run --standalone --all-namespaces monitor_operator.py
"""

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import kopf

FOLDER = Path(os.environ["TARGETS"])

# The fields of a ServiceMonitor's endpoint, and the Prometheus label for each.
SETTINGS = {
    "path": "__metrics_path__",
    "scheme": "__scheme__",
    "interval": "__scrape_interval__",
    "scrapeTimeout": "__scrape_timeout__",
}
OPERATORS = {
    "In": lambda value, values: value in values,
    "NotIn": lambda value, values: value not in values,
    "Exists": lambda value, values: value is not None,
    "DoesNotExist": lambda value, values: value is None,
}


@kopf.index("servicemonitors")
@kopf.index("services")
@kopf.index("endpointslices")
@kopf.index("nodes")
def objects(resource: kopf.Resource, body: kopf.Body, **_: Any) -> dict[str, Any]:
    return {resource.plural: dict(body)}


@kopf.on.event("servicemonitors")
@kopf.on.event("services")
@kopf.on.event("endpointslices")
@kopf.on.event("nodes")
async def reconcile(objects: kopf.Index[str, Any], **_: Any) -> None:
    files: dict[str, list[Any]] = {"plain.json": [], "with-token.json": []}
    for node in objects.get("nodes", []):
        files["with-token.json"] += kubelet(node)
    for monitor in objects.get("servicemonitors", []):
        for service in objects.get("services", []):
            if selects(monitor, service):
                for endpoint in monitor["spec"]["endpoints"]:
                    file = "with-token.json" if "bearerTokenFile" in endpoint else "plain.json"
                    files[file] += scraped(endpoint, service, objects.get("endpointslices", []))
    for name, targets in files.items():
        new = FOLDER / f"{name}.new"
        new.write_text(json.dumps(targets, indent=1))
        new.replace(FOLDER / name)


def kubelet(node: Any) -> Iterator[Any]:
    """Return the targets for a node's kubelet metrics and pod usage."""
    (address,) = (a["address"] for a in node["status"]["addresses"] if a["type"] == "InternalIP")
    port = node["status"]["daemonEndpoints"]["kubeletEndpoint"]["Port"]
    for path in ("/metrics", "/metrics/resource"):
        labels = {"job": "kubelet", "node": node["metadata"]["name"], "metrics_path": path}
        labels |= {"__scheme__": "https", "__metrics_path__": path}
        yield {"targets": [f"{address}:{port}"], "labels": labels}


def selects(monitor: Any, service: Any) -> bool:
    """Whether a ServiceMonitor selects a Service, by namespace and labels."""
    chosen = monitor["spec"].get("namespaceSelector") or {}
    namespaces = chosen.get("matchNames") or [monitor["metadata"]["namespace"]]
    if service["metadata"]["namespace"] not in namespaces and not chosen.get("any"):
        return False
    labels = service["metadata"].get("labels") or {}
    selector = monitor["spec"]["selector"]
    return (selector.get("matchLabels") or {}).items() <= labels.items() and all(
        OPERATORS[one["operator"]](labels.get(one["key"]), one.get("values"))
        for one in selector.get("matchExpressions") or []
    )


def scraped(endpoint: Any, service: Any, slices: Any) -> Iterator[Any]:
    """The pods behind a port of a Service, with how they are to be scraped."""
    namespace, name = service["metadata"]["namespace"], service["metadata"]["name"]
    settings = {SETTINGS[key]: value for key, value in endpoint.items() if key in SETTINGS}
    for each in slices:
        owner = each["metadata"]["labels"].get("kubernetes.io/service-name")
        if (each["metadata"]["namespace"], owner) != (namespace, name):
            continue
        ports = [port["port"] for port in each["ports"] or [] if port["name"] == endpoint["port"]]
        for pod in each["endpoints"] or []:
            labels = {"job": name, "namespace": namespace}
            labels["pod"] = (pod.get("targetRef") or {}).get("name", "")
            targets = [f"{pod['addresses'][0]}:{port}" for port in ports]
            yield {"targets": targets, "labels": labels | settings}
