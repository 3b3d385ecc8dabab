"""Operators of both great frameworks, each looking after a custom resource."""

from collections.abc import Callable, Iterator
from functools import partial

import pytest

from podling.tools.harness.cluster import ClusterNamespace
from tests.e2e.operators import GREETING, HERE, controller_runtime, kopf
from tests.waiting import eventually

pytestmark = pytest.mark.e2e


@pytest.fixture(
    params=[kopf, pytest.param(controller_runtime, marks=pytest.mark.foreign("operator"))]
)
def namespace(
    request: pytest.FixtureRequest, podling_namespace: ClusterNamespace
) -> Iterator[ClusterNamespace]:
    """A namespace that one of the operators looks after."""
    command: Callable[[str], list[str]] = request.param
    arguments = command(podling_namespace.name)
    podling_namespace.apply(HERE / "greetings.yaml")
    with podling_namespace.operator(arguments):
        yield podling_namespace


@pytest.mark.ci
def test_an_operator_answers_reports_and_says_farewell(namespace: ClusterNamespace) -> None:
    kubectl = namespace.kubectl
    for name in ("Ada", "Grace"):
        kubectl("apply", "-f", "-", stdin=GREETING.replace("NAME", name))
        answer = f"Hello, {name}"
        kubectl(
            "wait", f"--for=jsonpath={{.status.answer}}={answer}", "greeting/a", "--timeout=80s"
        )
        assert kubectl("get", "configmap", "a", "-o", "jsonpath={.data.text}") == answer
    assert "Hello, Grace" in kubectl("get", "greetings")
    kubectl("wait", "--for=create", "event", "--field-selector=reason=Greeted", "--timeout=80s")
    kubectl("delete", "greeting", "a", "--timeout=80s")
    kubectl("wait", "--for=create", "configmap/a-farewell", "--timeout=80s")
    kubectl("wait", "--for=delete", "configmap/a", "--timeout=80s")


@pytest.mark.release
@pytest.mark.parametrize("namespace", [kopf], indirect=True)
def test_a_timer_of_an_operator_goes_on(namespace: ClusterNamespace) -> None:
    namespace.kubectl("apply", "-f", "-", stdin=GREETING)
    seen = partial(namespace.kubectl, "get", "greeting/a", "-o", "jsonpath={.status.seen}")
    namespace.kubectl("wait", "--for=jsonpath={.status.seen}", "greeting/a", "--timeout=80s")
    eventually(lambda: int(seen()) >= 3, 60, lambda: f"a third tick, after {seen()}")
