from podling.controlplane.scheduler.service_labels import ServiceLabels
from podling.kube import kinds
from tests.controlplane.bench import on_bench
from tests.controlplane.scheduler.objects import a_pod
from tests.twin import objects as a


@on_bench("scheduler")
def test_bare_pods_are_spread_only_by_a_service(bench):
    db = {"app": "db"}
    bench.create(
        *a.nodes("ab"),
        a.service(),
        a.pod("big", labels={}, requests={"cpu": "1"}, nodeName="node-b"),
    )
    bench.create(a.pod("x", nodeName="node-a"), a.pod("y", labels=db, nodeName="node-a"))
    bench.create(a.pod("web"), a.pod("db", labels=db))
    assert [each["target"]["name"] for each in bench.sent("POST *")] == ["node-b", "node-a"]


@on_bench("scheduler")
def test_the_selectors_of_all_services_of_a_pod_are_merged(bench):
    selectors = [None, {"a": "1"}, {"b": "1"}, {"c": "1", "d": "1"}]
    bench.create(*(a.service(f"s{n}", selector=each) for n, each in enumerate(selectors)))
    services = ServiceLabels(bench.informers.informer(kinds.SERVICE))
    labels = dict.fromkeys("abc", "1")
    assert services.of(a_pod(labels=labels)) == {"a": "1", "b": "1"}
    assert services.of(a_pod(labels=labels, namespace="other")) == {}
