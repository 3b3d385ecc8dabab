"""What kube-apiserver refuses in a pod, row by row."""

from typing import Any

import pytest

from podling.kube.kinds import POD
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.strategies.trying import (
    created,
    refusals,
    status_refusals,
    update_refusals,
)

MAIN = "spec.containers.0"
AT = "spec.containers[0]"


def projected(**source: Object) -> dict[str, Any]:
    return {"spec.volumes": [{"name": "a", "projected": {"sources": [source]}}]}


CERTIFICATE = {"signerName": "a.io/b", "keyType": "ED25519", "credentialBundlePath": "c"}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"spec.shareProcessNamespace": True, "spec.hostPID": True}, "cannot both be enabled"),
        ({"spec.hostUsers": False, "spec.hostIPC": True}, "spec.HostIPC: Forbidden: when `hostU"),
        ({"spec.dnsPolicy": "None"}, "spec.dnsConfig: Required value: must provide `dnsConfig`"),
        (
            {"spec.dnsConfig": {"nameservers": ["1.1.1.1"] * 4}},
            "must not have more than 3 nameservers",
        ),
        ({"spec.dnsConfig": {"searches": ["A b"]}}, "spec.dnsConfig.searches[0]: Invalid value"),
        (
            {"spec.hostAliases": [{"ip": "1.1.1.1", "hostnames": ["A"]}]},
            "spec.hostAliases[0].hostnames[0]: Invalid value",
        ),
        (
            {"spec.hostnameOverride": "a", "spec.setHostnameAsFQDN": True},
            "spec.hostnameOverride: Forbidden: may not be specified when setHostnameAsFQDN is true",
        ),
        (
            {"spec.hostNetwork": True, f"{MAIN}.ports": [{"containerPort": 80, "hostPort": 81}]},
            f"{AT}.ports[0].hostPort: Invalid value: 81: must match `containerPort`",
        ),
        (
            {f"{MAIN}.ports": [{"containerPort": port, "hostPort": 80} for port in (1, 2)]},
            f'{AT}.ports[1].hostPort: Duplicate value: "TCP//80"',
        ),
        ({"spec.readinessGates": [{"conditionType": "a b"}]}, "readinessGates[0].conditionType"),
        (
            {"spec.schedulingGates": [{"name": "a"}, {"name": "a"}]},
            'spec.schedulingGates[1]: Duplicate value: "a"',
        ),
        (
            {"spec.schedulingGates": [{"name": "a"}], "spec.nodeName": "b"},
            "spec.nodeName: Forbidden: cannot be set until all schedulingGates have been cleared",
        ),
        (
            {"spec.ephemeralContainers": [{"name": "a", "image": "b"}]},
            "spec.ephemeralContainers: Forbidden: cannot be set on create",
        ),
        ({"spec.preemptionPolicy": "a"}, 'supported values: "Never", "PreemptLowerPriority"'),
        ({"spec.runtimeClassName": "A"}, "spec.runtimeClassName: Invalid value"),
        ({"spec.overhead": {"cpu": "-1"}}, "spec.overhead[cpu]: Invalid value"),
        ({"spec.resourceClaims": [{"name": "a"}]}, "must specify one of: `resourceClaimName`"),
        ({f"{MAIN}.resources.claims": [{"name": "a"}]}, 'claims[0]: Not found: "a"'),
        ({"spec.os": {"name": "plan9"}}, 'spec.os.name: Unsupported value: "plan9"'),
        (
            {"spec.os": {"name": "windows"}, "spec.securityContext": {"runAsUser": 1}},
            "spec.securityContext.runAsUser: Forbidden: cannot be set for a windows pod",
        ),
    ],
)
def test_a_pod(changes: dict[str, Any], expected: str) -> None:
    [found] = refusals(POD, changes)
    assert expected in found


@pytest.mark.parametrize(
    ("context", "expected"),
    [
        ({"runAsUser": -1}, "runAsUser: Invalid value: -1: must be between 0 and 2147483647"),
        ({"supplementalGroups": [-1]}, "supplementalGroups[0]: Invalid value: -1"),
        ({"fsGroupChangePolicy": "a"}, 'supported values: "Always", "OnRootMismatch"'),
        ({"seccompProfile": {}}, "seccompProfile.type: Required value: type is required when secc"),
        (
            {"seccompProfile": {"type": "Localhost"}},
            "localhostProfile: Required value: must be set when seccomp type is Localhost",
        ),
        (
            {"appArmorProfile": {"type": "Unconfined", "localhostProfile": "a"}},
            "can only be set when AppArmor type is Localhost",
        ),
        ({"sysctls": [{"name": "a b", "value": ""}]}, "sysctls[0].name: Invalid value"),
        (
            {"sysctls": [{"name": "kernel.sem", "value": ""}]},
            "may not be specified when 'hostIPC' is true",
        ),
    ],
)
def test_the_security_context_of_a_pod(context: Object, expected: str) -> None:
    [found] = refusals(POD, {"spec.securityContext": context, "spec.hostIPC": True})
    assert found.startswith("spec.securityContext.")
    assert expected in found


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        (
            {"securityContext": {"allowPrivilegeEscalation": False, "privileged": True}},
            "cannot set `allowPrivilegeEscalation` to false and `privileged` to true",
        ),
        ({"securityContext": {"procMount": "Unmasked"}}, "`hostUsers` must be false"),
        (
            {"resizePolicy": [{"resourceName": "disk", "restartPolicy": "NotRequired"}]},
            'resizePolicy[0].resourceName: Unsupported value: "disk"',
        ),
        (
            {"restartPolicyRules": [{"action": "Restart", "exitCodes": {"operator": "In"}}]},
            "restartPolicy: Required value: must specify restartPolicy when restart rules are used",
        ),
        (
            {"lifecycle": {"preStop": {"sleep": {"seconds": 31}}}},
            "must be non-negative and less than terminationGracePeriodSeconds (30)",
        ),
        ({"lifecycle": {"stopSignal": "SIGHUP"}}, "may not be set for containers with empty"),
        (
            {
                "volumeMounts": [
                    {"name": "a", "mountPath": "/a", "subPath": "b", "subPathExpr": "c"}
                ]
            },
            "subPathExpr and subPath are mutually exclusive",
        ),
        (
            {
                "volumeMounts": [
                    {"name": "a", "mountPath": "/", "mountPropagation": "Bidirectional"}
                ]
            },
            "Bidirectional mount propagation is available only to privileged containers",
        ),
        (
            {"volumeMounts": [{"name": "a", "mountPath": "/", "recursiveReadOnly": "Enabled"}]},
            "recursiveReadOnly: Forbidden: may only be specified when readOnly is true",
        ),
        ({"volumeDevices": [{"name": "a", "devicePath": "/a"}]}, "for block mode"),
    ],
)
def test_a_container(changes: Object, expected: str) -> None:
    fields = {f"{MAIN}.{field}": value for field, value in changes.items()}
    [found] = refusals(POD, {"spec.volumes": [{"name": "a"}], **fields})
    assert found.startswith(AT)
    assert expected in found


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ({"serviceAccountToken": {"path": "..a"}}, "projected.path: Invalid value"),
        (
            {"serviceAccountToken": {"path": "a", "expirationSeconds": 599}},
            "may not specify a duration less than 10 minutes",
        ),
        ({"clusterTrustBundle": {"path": "a"}}, "either name or signerName must be specified"),
        (
            {"clusterTrustBundle": {"path": "a", "name": "b", "labelSelector": {}}},
            "labelSelector must be unset if name is specified",
        ),
        ({"podCertificate": CERTIFICATE | {"keyType": "DSA"}}, 'Unsupported value: "DSA"'),
        (
            {"podCertificate": CERTIFICATE | {"signerName": "a"}},
            "a fully qualified domain and path",
        ),
        (
            {"podCertificate": CERTIFICATE | {"maxExpirationSeconds": 60}},
            "if provided, maxExpirationSeconds must be >= 3600",
        ),
        (
            {"podCertificate": CERTIFICATE | {"credentialBundlePath": ""}},
            "specify at least one of credentialBundlePath, keyPath, and certificateChainPath",
        ),
        (
            {"podCertificate": CERTIFICATE | {"keyPath": "c"}},
            'volumes[0].projected: Invalid value: "c": conflicting duplicate paths',
        ),
        (
            {"secret": {"name": "a"}, "configMap": {"name": "a"}},
            "sources[0]: Forbidden: may not specify more than 1 volume type per source",
        ),
    ],
)
def test_a_projected_volume(source: Object, expected: str) -> None:
    [found] = refusals(POD, projected(**source) | {"spec.serviceAccountName": "a"})
    assert expected in found


GATED = {"spec.schedulingGates": [{"name": "a"}], "spec.nodeSelector": {"b": "c"}}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"spec.nodeSelector": {"b": "c", "d": "e"}, "spec.schedulingGates": None}, []),
        ({"spec.nodeSelector": {"d": "e"}}, ["only additions to spec.nodeSelector are allowed"]),
        ({"spec.schedulingGates.0.name": "b"}, ["but found new scheduling gate 'b'"]),
    ],
)
def test_a_pod_that_is_held_back_may_be_sent_elsewhere(
    changes: dict[str, Any], expected: list[str]
) -> None:
    found = update_refusals(POD, changes, GATED)
    assert len(found) == len(expected)
    assert all(text in error for text, error in zip(expected, found, strict=True))


@pytest.mark.parametrize(
    ("policy", "exit_code", "restarts"),
    [("Never", 1, False), ("OnFailure", 0, False), ("OnFailure", 1, True), ("Always", 0, True)],
)
def test_what_has_ended_for_good_does_not_run_again(
    policy: str, exit_code: int, restarts: bool
) -> None:
    name = created(POD)["spec"]["containers"][0]["name"]
    before = {"name": name, "state": {"terminated": {"exitCode": exit_code}}}
    found = status_refusals(
        POD,
        {"containerStatuses": [{"name": name, "state": {"running": {}}}]},
        {"containerStatuses": [before]},
        {"spec.restartPolicy": policy},
    )
    text = "status.containerStatuses[0].state: Forbidden: may not be transitioned to non-terminated"
    assert [error.startswith(text) for error in found] == ([] if restarts else [True])


def test_a_pod_with_resources_of_its_own_asks_for_what_its_containers_do() -> None:
    changes = {
        "spec.resources": {"limits": {"cpu": "2", "memory": "1Gi"}},
        f"{MAIN}.resources": {"requests": {"cpu": "500m"}},
        "spec.initContainers": [{"name": "i", "image": "b", "resources": {"requests": {"cpu": 1}}}],
    }
    resources = created(POD, changes)["spec"]["resources"]
    assert resources["requests"] == {"cpu": "1", "memory": "1Gi"}


def test_pod_level_resources_get_the_limits_of_the_containers_and_decide_the_class() -> None:
    amounts = {"cpu": "1", "memory": "1Gi"}
    changes = {"spec.resources.requests": amounts, f"{MAIN}.resources.limits": {"cpu": "500m"}}
    assert created(POD, changes)["spec"]["resources"]["limits"] == {"cpu": "1"}
    assert created(POD, {"spec.resources.limits": amounts})["status"]["qosClass"] == "Guaranteed"


SECCOMP = "seccomp.security.alpha.kubernetes.io/pod"
APP_ARMOR = "container.apparmor.security.beta.kubernetes.io/main"
WINDOWS = "spec.securityContext.windowsOptions"
LOCAL = {"type": "Localhost", "localhostProfile": "a"}


def annotated(key: str, value: str, more: Object | None = None) -> Object:
    return {f"{MAIN}.name": "main", "metadata.annotations": {key: value}, **(more or {})}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        (annotated(SECCOMP, "a"), f'annotations.{SECCOMP}: Invalid value: "a": must be a valid'),
        (annotated(SECCOMP, "localhost/../a"), "must not contain '..'"),
        (
            annotated(SECCOMP, "unconfined", {"spec.securityContext.seccompProfile": LOCAL}),
            "seccompProfile.type: Forbidden: seccomp type in annotation and field must match",
        ),
        (annotated(APP_ARMOR, "a"), 'invalid AppArmor profile name: "a"'),
        (
            annotated(APP_ARMOR, "localhost/b", {f"{MAIN}.securityContext.appArmorProfile": LOCAL}),
            "localhostProfile: Forbidden: apparmor profile in annotation and field must match",
        ),
        ({f"{WINDOWS}.runAsUserName": "a\\b\\c"}, "cannot contain more than one backslash"),
        ({f"{WINDOWS}.runAsUserName": "NT AUTHORITY\\"}, "runAsUserName's User cannot be empty"),
        ({f"{WINDOWS}.hostProcess": True}, "hostNetwork must be true if pod contains any"),
        ({"spec.resources.limits": {"ephemeral-storage": "1"}}, "Unsupported value"),
        (
            {"spec.resources.requests.cpu": "1", f"{MAIN}.resources.requests.cpu": "2"},
            "must be greater than or equal to aggregate container requests of 2",
        ),
        (
            {
                "spec.resources.limits.cpu": "1",
                f"{MAIN}.resources": {"limits": {"cpu": "2"}, "requests": {"cpu": "1"}},
            },
            "must be less than or equal to pod limits of 1",
        ),
        ({"spec.os.name": "linux", f"{MAIN}.lifecycle.stopSignal": "HUP"}, "Unsupported value"),
        ({f"{MAIN}.envFrom": [{"secretRef": {"name": "A"}}]}, "secretRef.name: Invalid value"),
        (
            {f"{MAIN}.livenessProbe.httpGet": {"port": 1, "httpHeaders": [{"name": "a\r\nb"}]}},
            "a valid HTTP header must consist of",
        ),
    ],
)
def test_profiles_systems_and_pod_level_resources(changes: Object, expected: str) -> None:
    [error] = refusals(POD, changes)
    assert expected in error


def test_an_app_armor_annotation_becomes_the_field_that_kubelets_read() -> None:
    changes = annotated(APP_ARMOR, "localhost/a")
    [container] = created(POD, changes)["spec"]["containers"]
    assert container["securityContext"] == {"appArmorProfile": LOCAL}
    assert refusals(POD, changes) == []
