"""Which controllers each name and each setting turn on."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from podling.controlplane.controllers import selection
from podling.controlplane.controllers.built_in import Builders
from podling.controlplane.controllers.context import ControllerContext
from podling.kube.control.event_recorder import EventRecorder
from tests.controlplane.bench import CONFIG, Bench, on_bench
from tests.twin import objects as a


def offered(provider=None, **settings):
    context = ControllerContext(None, None, EventRecorder(None, "test", float), float, Random(0))
    builders = Builders(replace(CONFIG, **settings), None, provider, None)
    return Counter(name for name, _ in builders.all(context))


OPTIONAL = {
    "serviceaccount-token": {"service_account_key": b"key"},
    "bootstrap-signer": {"api_server": "https://api.invalid"},
    "cloud-node": {"provider": object()},
    "service-lb": {"load_balancer_pool": "10.3.0.0/24"},
}


def test_each_name_that_can_be_selected_has_a_controller():
    names = [*offered(), *OPTIONAL, "certificatesigningrequest-signing"]
    assert sorted(f"{name}-controller" for name in names) == sorted(selection.enabled("*"))


@pytest.mark.parametrize("name", OPTIONAL)
def test_a_setting_adds_the_controller_that_needs_it(name):
    assert offered(**OPTIONAL[name]) - offered() == {name: 1}


def test_the_binder_provisions_and_deletes_volumes_if_it_has_a_directory(tmp_path):
    assert offered(volume_directory=tmp_path) - offered() == {"persistentvolume-binder": 2}


@pytest.mark.parametrize(
    "workload",
    [
        a.replica_set(0),
        a.deployment(0),
        a.stateful_set(0),
        a.daemon_set(),
        a.job(suspend=True),
        a.budget(),
    ],
    ids=lambda each: each["kind"],
)
@on_bench("", concurrent_syncs=2)
def test_as_many_objects_are_synced_at_once_as_configured(bench, workload):
    bench.stop()
    name = workload["kind"].lower().replace("poddisruptionbudget", "disruption")
    bench.config = replace(bench.config, controllers=name)
    bench.start()
    bench.link.answer_delay = 5
    bench.create(*(a.meta(workload, name=name) for name in "xyz"))
    assert len(bench.writes) == 2


@on_bench("service", load_balancer_pool="10.3.0.1/32")
def test_the_events_about_services_have_the_sources_of_kubernetes(bench):
    bench.create(*(a.service(name, type="LoadBalancer") for name in ("one", "two")))
    assert bench.sources == {"service-controller"}


SCRATCH = [{"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": a.claim()["spec"]}}}]


@pytest.mark.parametrize(
    ("controller", "obj"),
    [
        ("ephemeral-volume", a.pod(volumes=SCRATCH)),
        (
            "persistentvolume-binder",
            a.volume("", claimRef={"namespace": "default", "name": "gone", "uid": "0"}),
        ),
        (
            "resource-claim-controller",
            a.meta(
                a.thing("ResourceClaim", spec={}),
                annotations={"resource.kubernetes.io/pod-claim-name": "gpu"},
                ownerReferences=[a.owner("Pod/gone", uid="0", controller=True)],
            ),
        ),
        ("persistentvolume-binder", a.claim()),
        (
            "resource-claim-controller",
            a.pod(resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": "web"}]),
        ),
        ("endpoint", a.service()),
        ("nodelifecycle", a.node("a")),
    ],
)
def test_the_other_controllers_have_as_many_workers(controller, obj):
    with Bench(controller, concurrent_syncs=2).running() as bench:
        bench.create(
            a.storage_class("example.com/disk"), a.thing("ResourceClaimTemplate", spec={"spec": {}})
        )
        bench.link.answer_delay = 5
        bench.create(*(a.meta(obj, name=name) for name in "xyz"))
        assert len(bench.asked) == 2
