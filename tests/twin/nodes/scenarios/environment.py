"""A container's environment variables."""

import time

from tests.twin.nodes.states import done


def env_expansion(trial):
    trial.run(
        None,
        "command: [echo, $(A), $$(A), $$$(A), $(B), $(C), $(NO), $(BAKED), $(HOSTNAME), "
        "$(, $(), $$, $(KUBERNETES_SERVICE_PORT)], env: [{name: A, value: a}, "
        "{name: B, value: $(A)$(C)}, {name: C, value: $(B)c}, {name: A, value: $(A)2}]",
    )


def env_pod_ip_declared_too_late(trial):
    trial.run(
        None,
        "command: [echo, $(URL)], env: [{name: URL, value: 'http://$(POD_IP)'}, "
        "{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]",
    )


def env_from(trial):
    trial.make("configmaps", "m", 'data: {A: a, b.c-d: "two\\nlines", 1x: $(A)}')
    trial.make("secrets", "s", "stringData: {A: secret}")
    trial.run(
        py="import os; print(sorted(e for e in os.environ.items() if e[0][:2] == 'X_'))",
        container="envFrom: [{prefix: X_, configMapRef: {name: m}}, "
        "{prefix: X_, secretRef: {name: s}}, {secretRef: {name: absent, optional: true}}]",
    )


def env_from_binary_data(trial):
    trial.make("configmaps", "m", "binaryData: {B: aGk=}")
    trial.run("echo B=$B", "envFrom: [{configMapRef: {name: m}}]")
    trial.run(
        "echo B=$B", "env: [{name: B, valueFrom: {configMapKeyRef: {name: m, key: B}}}]", name="q"
    )


def env_secret_with_nul(trial):
    trial.make("secrets", "s", "data: {B: YQBi}")
    trial.run("echo $B", "envFrom: [{secretRef: {name: s}}]")


def env_resources(trial):
    pairs = [
        ("limits.cpu", "1"),
        ("limits.cpu", "1m"),
        ("limits.memory", "1Mi"),
        ("requests.cpu", "1"),
        ("requests.ephemeral-storage", "1"),
    ]
    env = [
        {"name": f"X{n}", "valueFrom": {"resourceFieldRef": {"resource": a, "divisor": b}}}
        for n, (a, b) in enumerate(pairs)
    ]
    trial.run(
        "env | grep ^X | sort",
        f"resources: {{limits: {{cpu: 1500m, memory: 100M}}, requests: {{cpu: 10m}}}}, env: {env}",
    )


def env_service_links(trial):
    trial.service("my-db", port="name: the-port, port: 5432")
    time.sleep(4)
    trial.run("env | grep ^MY_ | sort")
    trial.run(
        "env | grep -c ^MY_; env | grep -c ^KUBERNETES_", spec="enableServiceLinks: false", name="q"
    )


def env_configmap_missing_then_made(trial):
    trial.run("echo $A", "envFrom: [{configMapRef: {name: m}}]")
    trial.make("configmaps", "m", "data: {A: a}")
    trial.look(when="later", pod=trial.until(done))


def env_complete(trial):
    script = "env | grep -v ^POD_IP= | sort"  # `env_pod_ip_undeclared` shows that difference.
    trial.run(script, spec=f"containers: [{{name: d, tag: bare, sh: {script}}}]")


def env_on_host_network(trial):
    trial.run(
        "env | grep -e ^HOSTNAME -e ^HOME | sort; cat /etc/hostname; head -1 /etc/hosts",
        "env: [{name: HOME, value: ''}]",
        "hostNetwork: true",
    )


def env_pod_ip_undeclared(trial):
    trial.run(None, "command: [echo, $(POD_IP)]")


def env_fields(trial):
    paths = [
        "metadata.name",
        "metadata.uid",
        "metadata.labels['no']",
        "spec.nodeName",
        "spec.serviceAccountName",
        "status.hostIP",
        "status.hostIPs",
        "status.podIPs",
    ]
    env = [
        {"name": f"X{n}", "valueFrom": {"fieldRef": {"fieldPath": path}}}
        for n, path in enumerate(paths)
    ]
    trial.run("env | grep ^X | sort; sleep 3", f"env: {env}")


def env_key_missing(trial):
    trial.make("secrets", "s", "stringData: {A: a}")
    trial.run("true", "env: [{name: B, valueFrom: {secretKeyRef: {name: s, key: B}}}]")
    trial.run(
        "echo ${B-unset}",
        "env: [{name: B, valueFrom: {secretKeyRef: {name: s, key: B, optional: true}}}]",
        name="q",
    )


def env_zero_limit(trial):
    trial.run(
        "echo $A",
        "resources: {limits: {cpu: 0}}, "
        "env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}]",
    )


def env_limits_of_the_node(trial):
    trial.run(
        "echo $A $((B > 0)) $C",
        "env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}, "
        "{name: B, valueFrom: {resourceFieldRef: {resource: limits.ephemeral-storage}}}, "
        "{name: C, valueFrom: {resourceFieldRef: {resource: requests.memory}}}]",
    )


def env_of_exec(trial):
    trial.start(container="tag: named, env: [{name: HOSTNAME, value: own}, {name: a b, value: c}]")
    trial.see("variables", sorted(trial.kubectl("exec", "p", "--", "env")[1].splitlines()))
