"""Container isolation: the user, privileges, files and resource limits of a container."""

from collections.abc import Callable

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import AGNHOST, amount, finish, log, output, start
from podling.tools.conformance.workloads import condition, container, pod

Kubectl = Callable[..., str]

IDS = {"runAsUser": 1001, "runAsGroup": 2002}


@upstream_cases(
    ("for_container", "for_pod", "wanted"),
    (
        "[sig-node] Security Context should support container.SecurityContext.RunAsUser And container.SecurityContext.RunAsGroup [LinuxOnly] [Conformance]",
        IDS,
        {},
        "1001 2002",
    ),
    (
        "[sig-node] Security Context When creating a container with runAsUser should run the container with uid 65534 [LinuxOnly] [Conformance] [NodeConformance]",
        {"runAsUser": 65534},
        {},
        "65534",
    ),
    (
        "[sig-node] Security Context should support pod.Spec.SecurityContext.RunAsUser And pod.Spec.SecurityContext.RunAsGroup [LinuxOnly] [Conformance]",
        {},
        IDS,
        "1001 2002",
    ),
    needs="R",
)
def test_user(
    kube: Client, namespace: str, for_container: Json, for_pod: Json, wanted: str
) -> None:
    command = container("id -u; id -g", securityContext=for_container)
    assert (
        output(kube, namespace, command, securityContext=for_pod).split()[: len(wanted.split())]
        == wanted.split()
    )


def powers(kube: Client, namespace: str, **security: object) -> dict[str, str]:
    """Return the fields of /proc/self/status in a container with this security context."""
    said = output(kube, namespace, container("cat /proc/self/status", securityContext=security))
    return dict(line.split(":\t", 1) for line in said.splitlines() if ":\t" in line)


@pytest.mark.upstream(
    "[sig-node] Security Context When creating a pod with privileged should run the container as unprivileged when false [LinuxOnly] [Conformance] [NodeConformance]",
    needs="R",
)
def test_unprivileged(kube: Client, namespace: str) -> None:
    administer_network, administer_system = 1 << 12, 1 << 21
    effective = int(powers(kube, namespace, privileged=False)["CapEff"], 16)
    assert effective & (administer_network | administer_system) == 0


@pytest.mark.upstream(
    "[sig-node] Security Context when creating containers with AllowPrivilegeEscalation should not allow privilege escalation when false [LinuxOnly] [Conformance] [NodeConformance]",
    needs="R",
)
def test_no_escalation(kube: Client, namespace: str) -> None:
    found = powers(kube, namespace, runAsUser=1000, allowPrivilegeEscalation=False)
    assert (found["NoNewPrivs"], set(found["Uid"].split())) == ("1", {"1000"})


@upstream_cases(
    ("read_only", "wanted"),
    (
        "[sig-node] Security Context When creating a pod with readOnlyRootFilesystem should run the container with writable rootfs when readOnlyRootFilesystem=false [Conformance] [NodeConformance]",
        False,
        "written",
    ),
    (
        "[sig-node] Kubelet when scheduling a read only busybox container should not write to root filesystem [LinuxOnly] [Conformance] [NodeConformance]",
        True,
        "refused",
    ),
    needs="R",
)
def test_root_filesystem(kube: Client, namespace: str, read_only: bool, wanted: str) -> None:
    command = f"if touch /{namespace} 2> /dev/null; then rm /{namespace}; echo written; else echo refused; fi"
    spec = container(command, securityContext={"readOnlyRootFilesystem": read_only})
    assert output(kube, namespace, spec).strip() == wanted


@pytest.mark.upstream(
    "[sig-node] Sysctls [LinuxOnly] should support sysctls [Environment:NotInUserNS] [Conformance] [NodeConformance]",
    needs="R",
)
def test_sysctl(kube: Client, namespace: str) -> None:
    sysctls = [{"name": "kernel.shm_rmid_forced", "value": "1"}]
    command = container("cat /proc/sys/kernel/shm_rmid_forced")
    assert output(kube, namespace, command, securityContext={"sysctls": sysctls}) == "1\n"


@pytest.mark.upstream(
    "[sig-node] Kubelet when scheduling an agnhost Pod with hostAliases should write entries to /etc/hosts [Conformance] [NodeConformance]",
    needs="R",
)
def test_host_aliases(kube: Client, namespace: str) -> None:
    aliases = [{"ip": "123.45.67.89", "hostnames": ["foo", "bar"]}]
    said = output(kube, namespace, container("cat /etc/hosts"), hostAliases=aliases)
    assert "123.45.67.89\tfoo\tbar" in said.splitlines()


@pytest.mark.upstream(
    "[sig-node] KubeletManagedEtcHosts should test kubelet managed /etc/hosts file [Conformance] [NodeConformance]",
    needs="R",
)
def test_hosts_file(kube: Client, namespace: str) -> None:
    """The kubelet manages /etc/hosts, unless the container mounts it or the pod uses the host
    network.
    """
    volume = {"name": "hosts", "hostPath": {"path": "/etc/hosts", "type": "File"}}
    plain = container("cat /etc/hosts")
    mounting = {
        **plain,
        "name": "mounting",
        "volumeMounts": [{"name": "hosts", "mountPath": "/etc/hosts"}],
    }
    own = finish(kube, namespace, pod(plain, mounting, volumes=[volume]))["metadata"]["name"]
    of_node = finish(kube, namespace, pod(plain, hostNetwork=True))["metadata"]["name"]
    managed = "# Kubernetes-managed hosts file.\n"
    assert log(kube, namespace, own, container="main").startswith(managed)
    assert not log(kube, namespace, own, container="mounting").startswith(managed)
    assert not log(kube, namespace, of_node).startswith(managed)


@pytest.mark.upstream(
    "[sig-node] ImageVolume should succeed with pod and pull policy of Always [LinuxOnly] [MinimumKubeletVersion:1.35] [Conformance]",
    needs="R",
)
def test_image_as_volume(kube: Client, namespace: str) -> None:
    volume = {"name": "v", "image": {"reference": AGNHOST, "pullPolicy": "Always"}}
    command = container("ls /volume", volumeMounts=[{"name": "v", "mountPath": "/volume"}])
    assert "agnhost" in output(kube, namespace, command, volumes=[volume]).split()


def resources(requests: str, limits: str = "") -> Json:
    """Build container resources from CPU and memory pairs: `resources("20m 20Mi", "30m 30Mi")`."""
    words = {"requests": requests, "limits": limits}
    return {
        kind: dict(zip(("cpu", "memory"), text.split(), strict=True))
        for kind, text in words.items()
        if text
    }


def resizable(**containers: Json) -> Json:
    return pod(
        *[{**container(), "name": name, "resources": has} for name, has in containers.items()]
    )


SHOW_LIMITS = """cd /sys/fs/cgroup
if [ -e cgroup.controllers ]; then cat cpu.max memory.max
else cat cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us memory/memory.limit_in_bytes; fi"""


def check_resized(kube: Client, kubectl: Kubectl, path: str, **wanted: Json) -> None:
    """Check that the node resized the containers without a restart and that their cgroups
    changed.
    """

    def amounts(found: Json) -> Json:
        return {
            kind: {name: amount(much) for name, much in part.items()}
            for kind, part in found.items()
        }

    def look() -> bool:
        found = kube.get(path)
        assert not condition(found, "PodResizePending") and not condition(
            found, "PodResizeInProgress"
        )
        for status in found["status"]["containerStatuses"]:
            assert amounts(status.get("resources", {})) == amounts(wanted[status["name"]]), status
            assert status["restartCount"] == 0
        return True

    eventually(look, "all resources as wanted", within=60)
    for name, has in wanted.items():
        if limits := has.get("limits"):
            shown = kubectl("exec", "a", "-c", name, "--", "sh", "-c", SHOW_LIMITS)
            quota, period, memory = shown.split()
            if "cpu" in limits:
                assert int(quota) == max(1000, round(amount(limits["cpu"]) * int(period)))
            if "memory" in limits:
                assert int(memory) == amount(limits["memory"])


CPU, MEMORY = {"requests": {"cpu": "20m"}}, {"requests": {"memory": "20Mi"}}


@upstream_cases(
    ("before", "after"),
    (
        "[sig-node] Pod InPlace Resize Container burstable pods - extended 6 containers - various operations performed (including adding limits and requests) [MinimumKubeletVersion:1.34] [Conformance]",
        {"a": CPU, "b": MEMORY, "c": resources("20m 20Mi"), "d": CPU, "e": MEMORY},
        {
            "a": {"requests": {"cpu": "25m"}, "limits": {"cpu": "35m"}},
            "b": {"requests": {"memory": "15Mi"}, "limits": {"memory": "35Mi"}},
            "c": resources("20m 15Mi"),
            "d": resources("15m 20Mi"),
            "e": resources("20m 25Mi"),
        },
    ),
    (
        "[sig-node] Pod InPlace Resize Container burstable pods - extended resize with equivalents [MinimumKubeletVersion:1.34] [Conformance]",
        {"a": {"requests": {"cpu": "2m"}, "limits": {"cpu": "10m"}}},
        {"a": {"requests": {"cpu": "1m"}, "limits": {"cpu": "5m"}}},
    ),
    needs="R",
)
def test_resize(kube: Client, kubectl: Kubectl, namespace: str, before: Json, after: Json) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods/a"
    start(kube, namespace, "a", resizable(**before))
    containers = [{"name": name, "resources": has} for name, has in after.items()]
    patched = kube.patch(f"{path}/resize", {"spec": {"containers": containers}}, "strategic")
    assert {one["name"]: one["resources"] for one in patched["spec"]["containers"]} == after
    check_resized(kube, kubectl, path, **after)


@pytest.mark.upstream(
    "[sig-node] Pod InPlace Resize Container resize pod via the replace endpoint [MinimumKubeletVersion:1.34] [Conformance]",
    needs="R",
)
def test_resize_by_update(kube: Client, kubectl: Kubectl, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods/a"
    start(kube, namespace, "a", resizable(main=resources("20m 20Mi", "30m 30Mi")))
    after = resources("25m 25Mi", "35m 35Mi")
    kube.update_on_conflict(
        path, lambda found: found["spec"]["containers"][0].update(resources=after), "/resize"
    )
    check_resized(kube, kubectl, path, main=after)
    eventually(lambda: kube.get(f"{path}/resize") == kube.get(path), "both paths give the same pod")
