"""`podling image remove` and the code that projects run."""

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.deploy import own_objects
from podling.deploy.model import Service
from podling.kube import kinds
from podling.node.images.shared_store import SharedStore
from tests import manifests as examples
from tests.podling.cluster.fixtures import home, served
from tests.podling.deploy import made_projects
from tests.podling.operate.images.stores import WEB, put

__all__ = ["home", "served"]


@pytest.fixture
def store(served):
    return SharedStore(served.layout.image_store)


def remove(served, *words):
    return CliRunner().invoke(main, ["--dir", str(served.layout.root), "image", "remove", *words])


def deploy(served, image, **fields):
    """Return the labels of the service's pods."""
    service = Service("web", build="/shop", command=["serve"], **fields)
    objects = made_projects.objects(service, name="default", images={"/shop": image})
    workload = next(each for each in objects if each["kind"] in ("Deployment", "Job"))
    served.api.add(own_objects.kind_of(workload), workload)
    return workload["spec"]["template"]["metadata"]["labels"]


def add_pod(served, image, labels, phase="Running"):
    pod = examples.pod("pod", namespace="default", labels=labels, image=image, phase=phase)
    served.api.add(kinds.POD, pod)


def test_a_deployments_code_is_refused_by_its_name_and_its_id(served, store):
    code, other = put(store, "", b"code"), put(store, "", b"other")
    deploy(served, code, replicas=0)
    for words in ([code], [store.find(code).id], [code, "--force"]):
        result = remove(served, *words)
        assert result.exit_code == 1 and "podling deploy --down --name default" in result.output
    assert remove(served, other).exit_code == 0
    assert [*store.held()] == [code]


@pytest.mark.parametrize(("phase", "status"), [("Running", 1), ("Succeeded", 0)])
def test_a_projects_pod_keeps_its_code_until_it_has_ended(served, store, phase, status):
    code = put(store, "", b"code")
    add_pod(served, code, deploy(served, code, is_job=True), phase)
    assert remove(served, code).exit_code == status


@pytest.mark.parametrize(
    ("label", "status"), [("podling.io/one-off", 1), (own_objects.INSTANCE, 0)]
)
def test_without_a_project_only_a_one_off_pod_keeps_code(served, store, label, status):
    code = put(store, "", b"code")
    add_pod(served, code, {label: "default"})
    assert remove(served, code).exit_code == status


def test_without_an_answer_of_the_cluster_only_packed_code_needs_force(served, store):
    code = put(store, "", b"code")
    put(store, WEB, b"loaded")
    served.close()
    assert "--force" in remove(served, code).output
    assert remove(served, WEB).exit_code == 0
    assert [*store.held()] == [code]
    assert remove(served, code, "--force").exit_code == 0
    assert not store.held()
