"""ClusterTrustBundles projected into pods as files."""

import re

import pytest

from podling.tools.conformance.auth.signer import Signer
from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import output
from podling.tools.conformance.workloads import condition, container, holds, pod

CERTIFICATE = re.compile(r"-----BEGIN.*?END CERTIFICATE-----\n", re.DOTALL)


def volume(name: str, *sources: Json) -> Json:
    found = [
        {"clusterTrustBundle": {"path": f"{n:03}.pem", **one}} for n, one in enumerate(sources)
    ]
    return {"name": name, "projected": {"sources": found}}


def files(kube: Client, namespace: str, *volumes: list[Json]) -> list[list[str]]:
    """Mount projected volumes with these sources, and return the certificates in each file."""
    names = [f"v{number:03}" for number in range(len(volumes))]
    mounts = [{"name": name, "mountPath": f"/var/run/bundles/{name}"} for name in names]
    script = "cd /var/run/bundles; stat -L -c %a */*; tail -v -n +1 */*"
    specs = [volume(name, *sources) for name, sources in zip(names, volumes, strict=True)]
    printed = output(kube, namespace, container(script, volumeMounts=mounts), volumes=specs)
    modes, *texts = printed.split("==> ")
    assert set(modes.split()) == {"644"}
    return [sorted(CERTIFICATE.findall(text)) for text in texts]


def by_name(bundle: Json) -> Json:
    return {"name": bundle["metadata"]["name"]}


def content(*bundles: Json) -> list[str]:
    return sorted(bundle["spec"]["trustBundle"] for bundle in bundles)


@pytest.fixture
def bundles(signer: Signer) -> list[Json]:
    """Publish three bundles of the signer (one not `alive`), one of another, and one without a
    signer.
    """
    return [
        signer.publish("a", alive="true"),
        signer.publish("b", alive="true"),
        signer.publish("c", alive="false"),
        signer.publish("d", signer=f"{signer.name}-other", alive="true"),
        signer.publish("e", signer=""),
    ]


@pytest.mark.upstream(
    "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should be able to mount a single ClusterTrustBundle by name [MinimumKubeletVersion:1.37] [Conformance]",
    needs="R",
)
def test_by_name(kube: Client, namespace: str, bundles: list[Json]) -> None:
    assert files(kube, namespace, [by_name(bundles[4])]) == [content(bundles[4])]
    assert files(kube, namespace, [{"name": "does-not-exist", "optional": True}]) == [[]]


@upstream_cases(
    ("source", "count"),
    (
        "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should be capable to mount multiple trust bundles by signer+labels can combine all signer CTBs with an empty label selector [MinimumKubeletVersion:1.37] [Conformance]",
        {"labelSelector": {}},
        3,
    ),
    (
        "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should be capable to mount multiple trust bundles by signer+labels can combine multiple CTBs with signer name and label selector [MinimumKubeletVersion:1.37] [Conformance]",
        {"labelSelector": {"matchLabels": {"alive": "true"}}},
        2,
    ),
    (
        "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should be capable to mount multiple trust bundles by signer+labels should start if only signer name and explicit label selector matches nothing + optional=true [MinimumKubeletVersion:1.37] [Conformance]",
        {"labelSelector": {"matchLabels": {"alive": "unknown"}}, "optional": True},
        0,
    ),
    (
        "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should be capable to mount multiple trust bundles by signer+labels should start if only signer name and nil label selector + optional=true [MinimumKubeletVersion:1.37] [Conformance]",
        {"optional": True},
        0,
    ),
    needs="R",
)
def test_by_signer(
    kube: Client, namespace: str, signer: Signer, bundles: list[Json], source: Json, count: int
) -> None:
    found = files(kube, namespace, [{"signerName": signer.name, **source}])
    assert found == [content(*bundles[:count])]


@upstream_cases(
    "source",
    (
        "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should prevent a pod from starting if: sets optional=false and no trust bundle matches query [MinimumKubeletVersion:1.37] [Conformance]",
        {"labelSelector": {"matchLabels": {"alive": "unknown"}}},
    ),
    (
        "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should prevent a pod from starting if: sets optional=false and the configured CTB does not exist [MinimumKubeletVersion:1.37] [Conformance]",
        {"name": "does-not-exist"},
    ),
    needs="R",
)
@pytest.mark.usefixtures("bundles")
def test_required_and_missing(kube: Client, namespace: str, signer: Signer, source: Json) -> None:
    source = source if "name" in source else {"signerName": signer.name, **source}
    main = container(volumeMounts=[{"name": "v", "mountPath": "/var/run/bundles"}])
    path = f"/api/v1/namespaces/{namespace}/pods"
    kube.create(path, {"metadata": {"name": "a"}, "spec": pod(main, volumes=[volume("v", source)])})
    ready = eventually(lambda: condition(kube.get(f"{path}/a"), "Ready"), "the kubelet reports it")
    assert ready["message"] == "containers with unready status: [main]"
    holds(lambda: kube.get(f"{path}/a")["status"]["phase"] == "Pending", "it does not start")


@pytest.mark.upstream(
    "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should be able to specify multiple CTB volumes [MinimumKubeletVersion:1.37] [Conformance]",
    needs="R",
)
def test_two_volumes(kube: Client, namespace: str, signer: Signer, bundles: list[Json]) -> None:
    retired = {"signerName": signer.name, "labelSelector": {"matchLabels": {"alive": "false"}}}
    found = files(kube, namespace, [by_name(bundles[4])], [retired])
    assert found == [content(bundles[4]), content(bundles[2])]


@pytest.mark.upstream(
    "[sig-auth] [FeatureGate:ClusterTrustBundle] [FeatureGate:ClusterTrustBundleProjection] should be able to mount a big number (>100) of CTBs [MinimumKubeletVersion:1.37] [Conformance]",
    needs="R",
)
def test_many(kube: Client, namespace: str, signer: Signer) -> None:
    """Mount 150 trust bundles in one volume, in one volume each, and combined in one file."""
    many = [signer.publish(f"n{number}") for number in range(150)]
    sources, each = [*map(by_name, many)], [*map(content, many)]
    assert files(kube, namespace, sources) == each
    assert files(kube, namespace, *([source] for source in sources)) == each
    everything = {"signerName": signer.name, "labelSelector": {}}
    assert files(kube, namespace, [everything]) == [content(*many)]
