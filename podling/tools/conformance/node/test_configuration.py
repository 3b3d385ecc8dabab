"""Container configuration: ConfigMaps, Secrets, the downward API and variable expansion."""

import base64
from collections.abc import Callable
from math import ceil

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.containers import amount, finish, log, output, start
from podling.tools.conformance.workloads import container, pod

DATA = {"data-1": "value-1", "data-2": "value-2", "data-3": "value-3"}
BINARY = {"binary": base64.b64encode(b"\x80").decode()}
PREFIXES = ("", "1-", "$_-", "ABC_", "#@!")

RESOURCES = {
    "requests": {"cpu": "250m", "memory": "32Mi"},
    "limits": {"cpu": "1250m", "memory": "64Mi"},
}


def config_maps(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/configmaps"


def secrets(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/secrets"


def create(kube: Client, namespace: str, kind: str) -> Json:
    """Create a ConfigMap or Secret named `a`, and return the environment variables it must
    produce.
    """
    if kind == "configMap":
        kube.create(config_maps(namespace), {"metadata": {"name": "a"}, "data": DATA})
        return DATA
    kube.create(secrets(namespace), {"metadata": {"name": "a"}, "stringData": DATA, "data": BINARY})
    return {**DATA, "binary": r"\x80"}


def environment(kube: Client, namespace: str, **fields: object) -> Json:
    """Run a container with these fields and return its environment variables."""
    said = output(kube, namespace, {**container(), "command": ["env"], **fields})
    return dict(line.split("=", 1) for line in said.splitlines() if "=" in line)


def variables(**fields: str) -> list[Json]:
    return [
        {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}
        for name, path in fields.items()
    ]


@upstream_cases(
    "collection",
    (
        "[sig-node] ConfigMap should fail to create ConfigMap with empty key [Conformance]",
        config_maps,
    ),
    (
        "[sig-node] Secrets should fail to create secret due to empty secret key [Conformance]",
        secrets,
    ),
    needs="A",
)
def test_empty_key(kube: Client, namespace: str, collection: Callable[[str], str]) -> None:
    with pytest.raises(StatusError) as error:
        kube.create(collection(namespace), {"metadata": {"name": "a"}, "data": {"": "dmFsdWU="}})
    assert error.value.code == 422


@pytest.mark.upstream(
    "[sig-node] ConfigMap should run through a ConfigMap lifecycle [Conformance]", needs="A"
)
def test_config_map_lifecycle(kube: Client, namespace: str) -> None:
    path = config_maps(namespace)
    kube.create(
        path, {"metadata": {"name": "a", "labels": {"static": namespace}}, "data": {"key": "value"}}
    )
    assert kube.get(f"{path}/a")["data"] == {"key": "value"}
    kube.patch(
        f"{path}/a",
        {"metadata": {"labels": {"patched": namespace}}, "data": {"key": "new"}},
        "strategic",
    )
    (found,) = kube.get("/api/v1/configmaps", labelSelector=f"patched={namespace}")["items"]
    assert (found["metadata"]["labels"]["static"], found["data"]) == (namespace, {"key": "new"})
    kube.delete(path, labelSelector=f"static={namespace}")
    assert kube.get(path, labelSelector=f"static={namespace}")["items"] == []


@upstream_cases(
    "kind",
    (
        "[sig-node] ConfigMap should be consumable via environment variable [Conformance] [NodeConformance]",
        "configMap",
    ),
    (
        "[sig-node] Secrets should be consumable from pods in env vars [Conformance] [NodeConformance]",
        "secret",
    ),
    needs="P",
)
def test_one_key_as_variable(kube: Client, namespace: str, kind: str) -> None:
    wanted = create(kube, namespace, kind)
    keys = {f"SAID_{number}": key for number, key in enumerate(wanted)}
    env = [
        {"name": name, "valueFrom": {f"{kind}KeyRef": {"name": "a", "key": key}}}
        for name, key in keys.items()
    ]
    assert (
        environment(kube, namespace, env=env).items()
        >= {name: wanted[key] for name, key in keys.items()}.items()
    )


@upstream_cases(
    ("kind", "prefixes"),
    (
        "[sig-node] ConfigMap should be consumable via the environment [Conformance] [NodeConformance]",
        "configMap",
        ("", "p-"),
    ),
    (
        "[sig-node] ConfigMap should be consumable as environment variable names with various prefixes [Conformance]",
        "configMap",
        PREFIXES,
    ),
    (
        "[sig-node] Secrets should be consumable via the environment [Conformance] [NodeConformance]",
        "secret",
        ("", "p-"),
    ),
    (
        "[sig-node] Secrets should be consumable as environment variable names variable names with various prefixes [Conformance]",
        "secret",
        PREFIXES,
    ),
    needs="P",
)
def test_all_keys_as_variables(
    kube: Client, namespace: str, kind: str, prefixes: tuple[str, ...]
) -> None:
    wanted = create(kube, namespace, kind)
    sources = [
        {f"{kind}Ref": {"name": "a"}, **({"prefix": prefix} if prefix else {})}
        for prefix in prefixes
    ]
    found = environment(kube, namespace, envFrom=sources)
    assert (
        found.items()
        >= {prefix + key: value for prefix in prefixes for key, value in wanted.items()}.items()
    )


@upstream_cases(
    "fields",
    (
        "[sig-node] Downward API should provide pod name, namespace and IP address as env vars [Conformance] [NodeConformance]",
        {"NAME": "metadata.name", "NAMESPACE": "metadata.namespace", "IP": "status.podIP"},
    ),
    (
        "[sig-node] Downward API should provide pod UID as env vars [Conformance] [NodeConformance]",
        {"UID": "metadata.uid"},
    ),
    (
        "[sig-node] Downward API should provide host IP as an env var [Conformance] [NodeConformance]",
        {"HOST": "status.hostIP"},
    ),
    (
        "[sig-node] Downward API should provide hostIPs as an env var [Conformance] [NodeConformance]",
        {"HOSTS": "status.hostIPs"},
    ),
    needs="P",
)
def test_facts_about_the_pod(kube: Client, namespace: str, fields: dict[str, str]) -> None:
    ended = finish(kube, namespace, pod(container("env", env=variables(**fields))))
    said = log(kube, namespace, ended["metadata"]["name"]).splitlines()
    for name, path in fields.items():
        part, field = path.split(".")
        fact = ended[part][field]
        if field == "hostIPs":
            fact = ",".join(one["ip"] for one in fact)
        assert fact and f"{name}={fact}" in said


def resource_variables() -> list[Json]:
    asked = {
        "CPU": "limits.cpu",
        "MEMORY": "limits.memory",
        "LEAST_CPU": "requests.cpu",
        "LEAST_MEMORY": "requests.memory",
    }
    return [
        {"name": name, "valueFrom": {"resourceFieldRef": {"resource": what}}}
        for name, what in asked.items()
    ]


@pytest.mark.upstream(
    "[sig-node] Downward API should provide container's limits.cpu/memory and requests.cpu/memory as env vars [Conformance] [NodeConformance]",
    needs="P",
)
def test_resources_as_variables(kube: Client, namespace: str) -> None:
    found = environment(kube, namespace, env=resource_variables(), resources=RESOURCES)
    wanted = {"CPU": "2", "MEMORY": str(64 << 20), "LEAST_CPU": "1", "LEAST_MEMORY": str(32 << 20)}
    assert found.items() >= wanted.items()


@pytest.mark.upstream(
    "[sig-node] Variable Expansion should allow composing env vars into new env vars [Conformance] [NodeConformance]",
    needs="P",
)
def test_variable_of_variables(kube: Client, namespace: str) -> None:
    values = {"FOO": "foo-value", "BAR": "bar-value", "BOTH": "$(FOO);;$(BAR)"}
    found = environment(
        kube, namespace, env=[{"name": name, "value": value} for name, value in values.items()]
    )
    assert found["BOTH"] == "foo-value;;bar-value"


@upstream_cases(
    "fields",
    (
        "[sig-node] Variable Expansion should allow substituting values in a container's command [Conformance] [NodeConformance]",
        {"command": ["sh", "-c", 'WORD=wrong; echo "$(WORD)"']},
    ),
    (
        "[sig-node] Variable Expansion should allow substituting values in a container's args [Conformance] [NodeConformance]",
        {"command": ["sh", "-c"], "args": ['WORD=wrong; echo "$(WORD)"']},
    ),
    needs="P",
)
def test_variable_in_a_command(kube: Client, namespace: str, fields: Json) -> None:
    said = output(
        kube, namespace, {**container(), "env": [{"name": "WORD", "value": "right"}], **fields}
    )
    assert said == "right\n"


def mounting(sub_path: str, command: str = "sleep 3600", **fields: object) -> Json:
    """Return a pod spec with an emptyDir mounted at /whole, and its subPathExpr `sub_path` at
    /part.
    """
    mounts = [
        {"name": "v", "mountPath": "/part", "subPathExpr": sub_path},
        {"name": "v", "mountPath": "/whole"},
    ]
    variable = {"name": "WORD", "value": "word"}
    noted = variables(NOTE="metadata.annotations['note']")
    used = container(command, env=[variable, *noted], volumeMounts=mounts, **fields)
    return pod(used, volumes=[{"name": "v", "emptyDir": {}}])


def reason(kube: Client, path: str) -> str | None:
    """Return the reason why a pod's container is waiting, or None."""
    statuses = kube.get(path)["status"].get("containerStatuses") or [{}]
    waiting: Json = statuses[0].get("state", {}).get("waiting", {})
    return waiting.get("reason")


@pytest.mark.upstream(
    "[sig-node] Variable Expansion should allow substituting values in a volume subpath [Conformance]",
    needs="R",
)
def test_variable_in_a_sub_path(kube: Client, namespace: str) -> None:
    ended = finish(kube, namespace, mounting("$(WORD)", "ls /whole"))
    assert log(kube, namespace, ended["metadata"]["name"]) == "word\n"


@upstream_cases(
    "sub_path",
    (
        "[sig-node] Variable Expansion should fail substituting values in a volume subpath with backticks [Conformance]",
        "..",
    ),
    (
        "[sig-node] Variable Expansion should fail substituting values in a volume subpath with absolute path [Conformance]",
        "/tmp",
    ),
    needs="R",
)
def test_variable_that_leads_out_of_the_volume(kube: Client, namespace: str, sub_path: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods"
    kube.create(
        path,
        {"metadata": {"name": "a", "annotations": {"note": sub_path}}, "spec": mounting("$(NOTE)")},
    )
    eventually(
        lambda: reason(kube, f"{path}/a") == "CreateContainerConfigError",
        "the container is refused",
    )


@pytest.mark.upstream(
    "[sig-node] Variable Expansion should succeed in writing subpaths in container [Conformance]",
    needs="R",
)
def test_write_into_a_sub_path(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods/a"
    written = {"exec": {"command": ["test", "-f", "/part/log"]}, "periodSeconds": 1}
    spec = mounting(
        "$(NOTE)/$(WORD)", "touch /whole/noted/word/log && sleep 3600", readinessProbe=written
    )
    start(kube, namespace, "a", spec, annotations={"note": "noted"})
    kube.patch(path, {"metadata": {"annotations": {"note": "other"}}})
    kube.delete(path)
    eventually(lambda: not kube.exists(path), "the pod is gone, whatever its note says now")


@pytest.mark.upstream(
    "[sig-node] Variable Expansion should verify that a failing subpath expansion can be modified during the lifecycle of a container [Conformance] [Slow]",
    needs="R",
)
def test_sub_path_put_right_later(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods"
    kube.create(path, {"metadata": {"name": "a"}, "spec": mounting("$(NOTE)/$(WORD)")})
    eventually(
        lambda: reason(kube, f"{path}/a") == "CreateContainerConfigError",
        "the container is refused",
    )
    kube.patch(f"{path}/a", {"metadata": {"annotations": {"note": "noted"}}})
    eventually(
        lambda: kube.get(f"{path}/a")["status"]["phase"] == "Running",
        "it runs after all",
        within=120,
    )


@pytest.mark.upstream(
    "[sig-node] ConfigMap should update ConfigMap successfully [Conformance] [NodeConformance]",
    needs="A",
)
def test_config_map_updated(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    kube.create(path, {"metadata": {"name": "a"}, "data": {"before": "1"}})
    kube.update(f"{path}/a", {"metadata": {"name": "a"}, "data": {"data": "value"}})
    assert kube.get(f"{path}/a")["data"] == {"data": "value"}


@pytest.mark.upstream("[sig-node] Secrets should patch a secret [Conformance]", needs="A")
def test_secret_patched(kube: Client, namespace: str) -> None:
    path, everywhere = f"/api/v1/namespaces/{namespace}/secrets", "/api/v1/secrets"
    ours = {"labelSelector": f"of={namespace}"}
    body = {"metadata": {"name": "a", "labels": {"of": namespace}}, "data": {"key": "dmFsdWU="}}
    made = kube.create(path, body)
    assert len(kube.get(everywhere, **ours)["items"]) == 1
    patch = {"metadata": {"labels": {"patched": "true"}}, "data": {"key": "dmFsdWUx"}}
    patched = kube.patch(f"{path}/a", patch, "strategic")
    versions = [int(one["metadata"]["resourceVersion"]) for one in (made, patched)]
    assert versions[0] < versions[1]
    assert kube.get(f"{path}/a")["data"] == {"key": "dmFsdWUx"}
    kube.delete(path, labelSelector="patched=true")
    assert kube.get(everywhere, **ours)["items"] == []


@pytest.mark.upstream(
    "[sig-node] Downward API should provide default limits.cpu/memory from node allocatable [Conformance] [NodeConformance]",
    needs="P",
)
def test_limits_of_the_node_as_variables(kube: Client, namespace: str) -> None:
    ended = finish(kube, namespace, pod(container("env", env=resource_variables()[:2])))
    has = kube.get(f"/api/v1/nodes/{ended['spec']['nodeName']}")["status"]["allocatable"]
    said = log(kube, namespace, ended["metadata"]["name"]).splitlines()
    assert {f"CPU={ceil(amount(has['cpu']))}", f"MEMORY={ceil(amount(has['memory']))}"} <= set(said)
