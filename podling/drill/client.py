"""The pod that requests the URLs, so that they take the way and the policies of any other pod."""

import contextlib
import json
import threading
from collections.abc import Callable
from pathlib import Path

from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.clients.api_client import HEADERS, NO_RESPONSE
from podling.cluster.waiting import Deadline
from podling.drill import destinations, workloads
from podling.drill.record import Request
from podling.drill.scenario import DrillError, Scenario
from podling.kube import kinds
from podling.kube.objects import errors, label_selectors, meta, pod_state
from podling.kube.objects.meta import Object
from podling.launcher.chaos.drill_faults import CLIENT_LABEL

SCRIPT = Path(__file__).with_name("client_script.py")
START_SECONDS = 60.0
QUOTA = "The drill's client pod counts against quotas: make room for it, or use --check."
_RESTRICTED = {
    "runAsNonRoot": True,
    "runAsUser": 65534,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}
_RESOURCES = {
    "requests": {"cpu": "10m", "memory": "32Mi"},
    "limits": {"cpu": "250m", "memory": "128Mi"},
}
_CONCESSIONS: tuple[Object, ...] = (
    {},
    {"securityContext": _RESTRICTED},
    {"resources": _RESOURCES},
    {"securityContext": _RESTRICTED, "resources": _RESOURCES},
)
"""What admission may demand of the container. Not every node can grant it, so less comes first."""


class Client:
    """Reports each request from a thread, between `start` and `stop`."""

    def __init__(self, api: AdminClient, scenario: Scenario, report: Callable[[Request], None]):
        self._api = api
        self._scenario = scenario
        self._report = report
        self._path = ""
        self.problem = ""
        """Why it no longer reports."""

    def start(self, node: str) -> None:
        """Raises LauncherError or ApiError."""
        self._path = kinds.POD.path(self._scenario.namespace, meta.name(self._create(node)))
        Deadline(START_SECONDS).wait_for(
            lambda: pod_state.phase(self._read()) != "Pending",
            lambda: f"the client pod to start: {workloads.pod_trouble(self._read())}",
            interval=0.1,
        )
        threading.Thread(target=self._follow, daemon=True).start()

    def stop(self) -> None:
        if self._path:
            with contextlib.suppress(errors.ApiError, Unreachable):
                self._api.request("DELETE", self._path, {"gracePeriodSeconds": 0})

    def _read(self) -> Object:
        return dict(self._api.request("GET", self._path))

    def _create(self, node: str) -> Object:
        scenario = self._scenario
        services = self._api.request("GET", kinds.SERVICE.path())["items"]
        ingresses = self._api.request("GET", kinds.INGRESS.path(scenario.namespace))["items"]
        for service in services:
            selector = service["spec"].get("selector")
            is_own = selector and meta.namespace(service) == scenario.namespace
            if is_own and label_selectors.from_map(selector).matches(scenario.client_labels):
                raise DrillError(f"the Service {meta.name(service)} selects the client's labels")
        urls = {
            url: destinations.find(url, scenario.namespace, services, ingresses)
            for url in scenario.url
        }
        arguments = [SCRIPT.read_text("utf-8"), json.dumps(urls), str(scenario.request_timeout)]
        command = ["python", "-I", "-c", *(each.replace("$", "$$") for each in arguments)]
        for concession in _CONCESSIONS:
            pod = {
                "metadata": {
                    "generateName": "podling-drill-",
                    "labels": {**scenario.client_labels, CLIENT_LABEL: "client"},
                },
                "spec": {
                    "nodeName": node,
                    "restartPolicy": "Never",
                    "automountServiceAccountToken": False,
                    "tolerations": [{"operator": "Exists"}],
                    "containers": [
                        {"name": "client", "image": "python", "command": command, **concession}
                    ],
                },
            }
            try:
                return dict(self._api.request("POST", kinds.POD.path(scenario.namespace), pod))
            except errors.ApiError as error:
                refusal = error.message
        advice = QUOTA if "quota" in refusal else "With --check in place of --url, none is needed."
        raise DrillError(f"the client pod was not admitted: {refusal}. {advice}")

    def _follow(self) -> None:
        last = "it printed no reason"
        connection = self._api.connect(START_SECONDS + 2 * self._scenario.request_timeout)
        with contextlib.suppress(*NO_RESPONSE), contextlib.closing(connection):
            connection.request(
                "GET", f"{self._path}/log?follow=true&container=client", None, HEADERS
            )
            for line in connection.getresponse():
                try:
                    self._report(Request(**json.loads(line)))
                except (ValueError, TypeError):
                    last = line.decode(errors="replace").strip()
        self.problem = f"the client pod has stopped: {last}"
