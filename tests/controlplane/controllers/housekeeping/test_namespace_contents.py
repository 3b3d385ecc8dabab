"""What every namespace contains."""

from podling.kube import kinds
from tests.controlplane.bench import on_bench
from tests.twin import objects as a


@on_bench("serviceaccount", root_ca="ca")
def test_a_new_namespace_gets_its_account_and_the_certificate(bench):
    bench.create(a.thing("Namespace"))
    account, certificate = bench.sent("POST *")[:2]
    assert account == a.meta(a.thing("ServiceAccount", "default", apiVersion="v1"), namespace="web")
    assert list(certificate["metadata"].pop("annotations")) == ["kubernetes.io/description"]
    wanted = a.thing("ConfigMap", "kube-root-ca.crt", apiVersion="v1", data={"ca.crt": "ca"})
    assert certificate == a.meta(wanted, namespace="web")
    bench.patch("ConfigMap/kube-root-ca.crt", data={"more": "x"})
    assert [each["data"] for each in bench.sent("*")] == [{"ca.crt": "ca"}]
    bench.delete("ConfigMap/kube-root-ca.crt")
    assert bench.asked == ["POST configmaps"]
    bench.delete("Namespace/web")
    bench.step(
        bench.client.update(kinds.NAMESPACE, bench.get("Namespace/web") | {"spec": {}}, "finalize")
    )
    assert bench.asked == bench.all("Namespace/web") == []


@on_bench("serviceaccount")
def test_no_certificate_is_published_if_there_is_none(bench):
    bench.create(a.thing("Namespace"))
    assert bench.asked == ["POST namespaces/web/serviceaccounts"]
