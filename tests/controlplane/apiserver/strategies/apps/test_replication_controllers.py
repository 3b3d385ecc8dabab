from podling.kube.kinds import REPLICATION_CONTROLLER
from tests.controlplane.apiserver.strategies.trying import created, refusals


def test_the_selector_and_the_labels_are_those_of_the_template() -> None:
    made = created(REPLICATION_CONTROLLER)
    assert made["spec"]["selector"] == made["metadata"]["labels"] == {"app": "a"}
    assert (made["spec"]["replicas"], made["status"]) == (1, {"replicas": 0})


def test_the_selector_finds_the_pods() -> None:
    assert refusals(REPLICATION_CONTROLLER, {"spec.selector": {"app": "b"}}) == [
        'spec.template.metadata.labels: Invalid value: {"app":"a"}: '
        "`selector` does not match template `labels`"
    ]
    assert refusals(REPLICATION_CONTROLLER, {"spec.template": None}) == [
        "spec.selector: Required value",
        "spec.template: Required value",
    ]
