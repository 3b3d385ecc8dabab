"""The verdicts and the wording of the Pod Security Standards."""

import os
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from podling.controlplane.apiserver.admission.pod_security.policy import Standard
from podling.controlplane.apiserver.admission.pod_security.standards import violations
from podling.kube.encoding import config_files
from podling.kube.objects.pod_defaults import default_pod_template
from tests import manifests

TEST_DATA = os.environ.get("PODLING_POD_SECURITY_TESTDATA", "")
"""The directory test/testdata of github.com/kubernetes/pod-security-admission, at v0.37."""

HARDENED = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}


def hardened(context: Any) -> Any:
    """A container that is `restricted`, but for these fields of its security context."""
    return {"securityContext": HARDENED | context}


pod = partial(manifests.pod, container_name="a", container=hardened({}), annotations=None)


def text(obj: Any, level: str, version: str = "latest") -> str:
    return ", ".join(map(str, violations(obj, Standard(level, version))))


@pytest.mark.release
@pytest.mark.skipif(not TEST_DATA, reason="$PODLING_POD_SECURITY_TESTDATA is not set")
def test_upstreams_test_files_get_their_verdicts() -> None:
    files = list(Path(TEST_DATA).glob("*/v1.*/*/*.yaml"))
    pods = {content: config_files.parse(content) for content in set(map(Path.read_bytes, files))}
    for each in pods.values():
        default_pod_template(each)  # The API server makes a volume without a source an emptyDir.
    wrong = [
        path
        for path in files
        if bool(text(pods[path.read_bytes()], *path.parts[-4:-2])) != (path.parts[-2] == "fail")
    ]
    assert len(files) >= 4537
    assert not wrong


@pytest.mark.parametrize(
    ("obj", "expected"),
    [
        (pod(hostPID=True, hostIPC=True), "host namespaces (hostPID=true, hostIPC=true)"),
        (pod(volumes=[{"name": "v", "hostPath": {}}]), 'hostPath volumes (volume "v")'),
        (
            pod(ports=[{"hostPort": 9}, {"hostPort": 10}, {"hostPort": 0}]),
            'hostPort (container "a" uses hostPorts 10, 9)',
        ),
        (
            pod(container=hardened({"capabilities": {"add": ["KILL", "SYS_TIME"]}})),
            'non-default capabilities (container "a" must not include "SYS_TIME" in '
            "securityContext.capabilities.add)",
        ),
        (
            pod(
                container=hardened({"seLinuxOptions": {"role": "r"}}),
                securityContext={"seLinuxOptions": {"type": "t"}},
            ),
            'seLinuxOptions (pod and container "a" set forbidden securityContext.seLinuxOptions: '
            'type "t"; role may not be set)',
        ),
        (
            pod(container=hardened({"appArmorProfile": {"type": "Unconfined"}})),
            'forbidden AppArmor profile (container "a" must not set AppArmor profile type to '
            '"Unconfined")',
        ),
        (
            pod(
                container=hardened({"privileged": True}),
                ephemeralContainers=[{"name": "e", "securityContext": {"privileged": True}}],
            ),
            'privileged (containers "a", "e" must not set securityContext.privileged=true)',
        ),
        (
            pod(securityContext={"windowsOptions": {"hostProcess": True}}),
            "hostProcess (pod must not set securityContext.windowsOptions.hostProcess=true)",
        ),
    ],
)
def test_baseline_says_what_is_wrong(obj: Any, expected: str) -> None:
    assert text(obj, "baseline") == expected
    assert text(obj, "restricted")
    assert not text(obj, "privileged")


BARE = {"securityContext": {"runAsNonRoot": True}}
UNMASKED = pod(container=hardened({"procMount": "Unmasked"}), hostUsers=False)
SECCOMP_ANNOTATION = {"seccomp.security.alpha.kubernetes.io/pod": "unconfined"}
SYSCTL = {"sysctls": [{"name": "net.ipv4.tcp_notsent_lowat"}]}


@pytest.mark.parametrize(
    ("obj", "level", "allowed", "refused"),
    [
        (pod(container=BARE), "restricted", "v1.7", "v1.8"),
        (pod(annotations=SECCOMP_ANNOTATION), "baseline", "v1.19", "v1.18"),
        (
            pod(container=hardened({"seccompProfile": {"type": "Unconfined"}})),
            "baseline",
            "v1.18",
            "v1.19",
        ),
        (pod(container=hardened({"capabilities": {}})), "restricted", "v1.21", "v1.22"),
        (pod(container=hardened({"runAsUser": 0})), "restricted", "v1.22", "v1.23"),
        (pod(container=BARE, os={"name": "windows"}), "restricted", "v1.25", "v1.24"),
        (
            pod(container=hardened({"seLinuxOptions": {"type": "container_engine_t"}})),
            "baseline",
            "v1.31",
            "v1.30",
        ),
        (pod(startupProbe={"httpGet": {"host": "h"}}), "baseline", "v1.33", "v1.99"),
        (
            pod(container=hardened({"runAsNonRoot": False}), hostUsers=False),
            "restricted",
            "v1.35",
            "v1.34",
        ),
        (UNMASKED, "baseline", "v1.35", "v1.34"),
        (pod(securityContext=SYSCTL), "baseline", "latest", "v1.36"),
    ],
)
def test_the_version_decides(obj: Any, level: str, allowed: str, refused: str) -> None:
    assert not text(obj, level, allowed)
    assert text(obj, level, refused)


def test_a_restricted_check_replaces_the_baseline_check_of_the_same_field() -> None:
    assert text(pod(volumes=[{"name": "v", "hostPath": {}}]), "restricted") == (
        'restricted volume types (volume "v" uses restricted volume type "hostPath")'
    )
    assert text(UNMASKED, "restricted").startswith("procMount (")
