"""Turns ServiceInstances and ServiceBindings into calls of the Open Service Broker API 2.17.

kopf run --standalone --all-namespaces broker_operator.py

An object's UID is its ID at the broker, so every call can be repeated after a crash. kopf keeps a
finalizer on each object until its delete handler has succeeded.
"""

import asyncio
import base64
import contextlib
import json
import os
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import aiohttp
import kopf

GROUP = "broker.example.com"
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
RETRY = 2  # Seconds.
OPERATION_LIMIT = 3600  # Seconds.


@kopf.on.create(GROUP, "serviceinstances", backoff=RETRY)
async def provision(body: kopf.Body, patch: kopf.Patch, **_: Any) -> None:
    with reported(patch):
        ids = await catalog_ids(body)
        patch.status["ids"] = ids
        owner = {"organization_guid": "kubernetes", "space_guid": body.meta.namespace}
        await operate("PUT", instance_path(body), ids, owner | details(body))


@kopf.on.delete(GROUP, "serviceinstances", backoff=RETRY)
async def deprovision(body: kopf.Body, name: str, namespace: str, **_: Any) -> None:
    _, bindings = await cluster("GET", f"apis/{GROUP}/v1/namespaces/{namespace}/servicebindings")
    if any(each["spec"]["instance"] == name for each in bindings["items"]):
        raise kopf.TemporaryError("the instance still has bindings", delay=RETRY)
    try:
        ids = await catalog_ids(body)
    except kopf.PermanentError:
        return  # The broker was never asked for it.
    await operate("DELETE", instance_path(body), ids)


@kopf.on.create(GROUP, "servicebindings", backoff=RETRY)
async def bind(body: kopf.Body, name: str, namespace: str, patch: kopf.Patch, **_: Any) -> None:
    with reported(patch):
        instance = await instance_of(body)
        if instance.get("status", {}).get("phase") != "Ready":
            raise kopf.TemporaryError("the instance is not ready", delay=RETRY)
        path, ids = binding_path(instance, body), instance["status"]["ids"]
        answer = await operate("PUT", path, ids, details(body))
        if "credentials" not in answer:  # The broker has bound asynchronously.
            _, answer = await broker("GET", path, ids)
        values = {
            key: value if isinstance(value, str) else json.dumps(value)
            for key, value in answer.get("credentials", {}).items()
        }
        # The Secret is deleted with its owner.
        owner = kopf.build_owner_reference(body, block_owner_deletion=False)
        secret = {"metadata": {"name": name, "ownerReferences": [owner]}, "stringData": values}
        code, _ = await cluster("POST", f"api/v1/namespaces/{namespace}/secrets", secret)
        if code == 409:
            raise kopf.TemporaryError(f"the Secret {name} exists; delete it", delay=RETRY)


@kopf.on.delete(GROUP, "servicebindings", backoff=RETRY)
async def unbind(body: kopf.Body, **_: Any) -> None:
    instance = await instance_of(body)
    if ids := instance.get("status", {}).get("ids"):
        await operate("DELETE", binding_path(instance, body), ids)


@contextlib.contextmanager
def reported(patch: kopf.Patch) -> Iterator[None]:
    """Put the outcome of a handler into the object's status."""
    try:
        yield
    except Exception as error:
        phase = "Failed" if isinstance(error, kopf.PermanentError) else "Pending"
        patch.status.update(phase=phase, message=str(error))
        raise
    patch.status.update(phase="Ready", message="")


def details(obj: kopf.Body) -> dict[str, Any]:
    context = {"platform": "kubernetes", "namespace": obj.meta.namespace}
    return {"context": context, "parameters": obj.spec.get("parameters", {})}


def instance_path(instance: Any) -> str:
    return f"service_instances/{instance['metadata']['uid']}"


def binding_path(instance: Any, binding: kopf.Body) -> str:
    return f"{instance_path(instance)}/service_bindings/{binding.meta.uid}"


async def instance_of(binding: kopf.Body) -> Any:
    """Return the ServiceInstance of a binding; empty if there is none."""
    instances = f"apis/{GROUP}/v1/namespaces/{binding.meta.namespace}/serviceinstances"
    code, instance = await cluster("GET", f"{instances}/{binding.spec['instance']}")
    return instance if code == 200 else {}


async def catalog_ids(instance: kopf.Body) -> dict[str, str]:
    """Return the IDs of an instance's service and plan, which every call must name."""
    if ids := instance.status.get("ids"):
        return ids
    wanted = instance.spec["service"], instance.spec["plan"]
    _, catalog = await broker("GET", "catalog", {})
    for service in catalog["services"]:
        for plan in service["plans"]:
            if (service["name"], plan["name"]) == wanted:
                return {"service_id": service["id"], "plan_id": plan["id"]}
    raise kopf.PermanentError("the broker has no service {} with the plan {}".format(*wanted))


async def operate(method: str, path: str, ids: dict[str, str], content: Any = None) -> Any:
    """Create or delete something at the broker, and wait for it if the broker answers 202."""
    query = {"accepts_incomplete": "true"} | (ids if method == "DELETE" else {})
    code, answer = await broker(method, path, query, content and ids | content)
    query = ids | ({"operation": answer["operation"]} if answer.get("operation") else {})
    async with asyncio.timeout(OPERATION_LIMIT):
        while code == 202:
            await asyncio.sleep(RETRY)
            status, progress = await broker("GET", f"{path}/last_operation", query)
            if (method == "DELETE" and status == 410) or progress.get("state") == "succeeded":
                break
            if status == 410 or progress.get("state") == "failed":
                raise RuntimeError(f"the broker failed: {progress.get('description')}")
    return answer


async def broker(method: str, path: str, query: Any, content: Any = None) -> tuple[int, Any]:
    """Call the broker. Only a refusal to create is final, so that nothing is ever orphaned."""
    async with aiohttp.request(
        method,
        f"{os.environ['BROKER_URL']}/v2/{path}",
        params=query,
        json=content,
        headers={"X-Broker-API-Version": "2.17", "Authorization": broker_login()},
        timeout=aiohttp.ClientTimeout(60),
    ) as response:
        is_json = response.content_type == "application/json"
        code, answer = response.status, await response.json() if is_json else {}
    if code < 300 or (code == 410 and method != "PUT"):  # 410: It is gone already.
        return code, answer
    text = f"the broker answered {code}: {answer.get('description', response.reason)}"
    if method == "PUT" and code in (400, 409):
        raise kopf.PermanentError(text)
    raise kopf.TemporaryError(text, delay=RETRY)


def broker_login() -> str:
    login = f"{os.environ['BROKER_USERNAME']}:{os.environ['BROKER_PASSWORD']}"
    return f"Basic {base64.b64encode(login.encode()).decode()}"


async def cluster(method: str, path: str, content: Any = None) -> tuple[int, Any]:
    """Call the API server as this pod's ServiceAccount. Errors but 404 and 409 are raised."""
    server = f"{os.environ['KUBERNETES_SERVICE_HOST']}:{os.environ['KUBERNETES_SERVICE_PORT']}"
    async with aiohttp.request(
        method,
        f"https://{server}/{path}",
        json=content,
        headers={"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}"},
        ssl=ssl.create_default_context(cafile=ACCOUNT / "ca.crt"),
    ) as response:
        if response.status not in (404, 409):
            response.raise_for_status()
        return response.status, await response.json()
