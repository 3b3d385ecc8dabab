"""A kopf operator: it answers each Greeting with a ConfigMap. Its twin in Go: go/greeter."""

from typing import Any

import kopf
from kubernetes import client, config

KIND = ("test.podling.dev", "v1", "greetings")


@kopf.on.startup()
def connect(settings: kopf.OperatorSettings, **_: Any) -> None:
    config.load_kube_config()
    settings.persistence.finalizer = "test.podling.dev/farewell"


@kopf.on.create(*KIND)
@kopf.on.update(*KIND, field="spec")
def greet(body: kopf.Body, spec: kopf.Spec, patch: kopf.Patch, namespace: str, **_: Any) -> None:
    text = f"Hello, {spec['name']}"
    answer = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": body.metadata.name},
        "data": {"text": text},
    }
    kopf.adopt(answer, owner=body)
    try:
        client.CoreV1Api().create_namespaced_config_map(namespace, answer)
    except client.ApiException as error:
        if error.status != 409:
            raise
        client.CoreV1Api().patch_namespaced_config_map(body.metadata.name, namespace, answer)
    patch.status["answer"] = text
    kopf.event(body, type="Normal", reason="Greeted", message=f"greeted {spec['name']}")


@kopf.timer(*KIND, interval=0.5)
def look(status: kopf.Status, patch: kopf.Patch, **_: Any) -> None:
    patch.status["seen"] = status.get("seen", 0) + 1


@kopf.on.delete(*KIND)
def say_farewell(name: str, namespace: str, **_: Any) -> None:
    farewell = {"metadata": {"name": f"{name}-farewell"}}
    try:
        client.CoreV1Api().create_namespaced_config_map(namespace, farewell)
    except client.ApiException as error:
        if error.status != 409:  # A handler may run more than once.
            raise
