"""The kubelet's steps cost in proportion to each list and map of the specimens of pods."""

import contextlib
from functools import partial

import pytest

from podling.node.kubelet.containers import (
    container_config,
    environment,
    pod_dns,
    references,
    unsupported_fields,
)
from podling.node.kubelet.containers.downward import PodFacts
from podling.node.kubelet.containers.references import MissingReferenceError, Sources
from podling.node.kubelet.logs.termination_messages import TerminationMessages
from podling.node.kubelet.planning import pod_plan, pod_spec, pod_status, recorded_ends, resize
from podling.node.kubelet.volumes import volume_files
from tests.grown_specimens import SPECIMENS, collections, grown
from tests.growth import calls, growth
from tests.node.kubelet.builders import (
    NOW,
    UID,
    container_spec,
    exited,
    pod,
    running,
    sandbox,
    view,
)

PODS = {name: each for name, each in SPECIMENS.items() if each["kind"] == "Pod"}
FACTS = PodFacts(pod_ips=("10.0.0.2",), host_ips=("10.0.0.1",), allocatable={"memory": "1Gi"})
DNS = pod_dns.DnsDefaults(("10.0.0.10",))
SIZE = 15


def plan_and_report(made):
    """Takes a pod through its life: new, running, crashed, lost by the runtime, and deleted."""
    names = [spec["name"] for spec in pod_spec.all_containers(made)]
    alive, crashed = list(map(running, names)), [exited(name, code=1) for name in names]
    for parts, gone in (((), 0), (alive, 0), (crashed, 0), ((), 0), (crashed, 1)):
        seen = view(made, sandbox(), *parts, gone=bool(gone))
        recorded_ends.restored(made, seen.runtime)
        resize.with_allocation(made, resize.recorded(made))
        plan = pod_plan.plan(seen, NOW)
        status = pod_status.compute(seen, plan, {}, host_ips=(), runtime_name="r", now=NOW)
        made = made | {"status": status}


def start_first_container(made):
    spec = made["spec"]["containers"][0]
    named = [*references.of_environment(spec), *references.of_volumes(made)]
    sources = Sources(
        {(each.kind, each.name): {"data": {"key": "YQ=="}} for each in named if each.name},
        dict.fromkeys(references.tokens_of(made), "token"),
    )
    unsupported_fields.refused(made, spec, ())
    container_config.sandbox(made, 0, "/logs", DNS)
    pod_dns.hosts_file(made, FACTS.pod_ips, DNS)
    container_config.container(made, spec, 0, {}, [])
    volume_files.nested_files(made, spec)
    with contextlib.suppress(MissingReferenceError):
        environment.build(made, spec, environment.EnvironmentInputs(sources, {}, FACTS))
    for volume in filter(volume_files.has_files, made["spec"].get("volumes") or ()):
        with contextlib.suppress(MissingReferenceError):
            volume_files.files(made, volume, sources, FACTS)


@pytest.mark.ci(only=["Pod/environment-*"])
@pytest.mark.parametrize("step", [plan_and_report, start_first_container])
@pytest.mark.parametrize("specimen", PODS.values(), ids=PODS)
def test_ten_times_as_many_entries_cost_about_ten_times_as_much(specimen, step):
    specimen = specimen | {"metadata": specimen["metadata"] | {"uid": UID}}

    def grows_too_fast(path):
        base, few, many = (
            calls(partial(step, grown(specimen, path, 1 + count))) for count in (0, SIZE, 10 * SIZE)
        )
        return many - base > 13 * max(few - base, SIZE)

    step(specimen)  # Whatever is done only once.
    paths = [path for path in collections(specimen) if path[-1] != "seLinuxOptions"]  # No map.
    assert not list(filter(grows_too_fast, paths))


def with_containers(count):
    return pod(containers=[container_spec(f"c{number}") for number in range(count)])


def test_the_life_of_a_pod_costs_in_proportion_to_its_containers():
    assert growth(lambda count: partial(plan_and_report, with_containers(count)), 20) < 11


def test_stopping_a_pod_costs_in_proportion_to_its_containers():
    def prepare(count):
        alive = (running(f"c{number}") for number in range(count))
        return partial(
            pod_plan.plan, view(with_containers(count), sandbox(), *alive, gone=True), NOW
        )

    assert growth(prepare, 20) < 11


def test_termination_messages_cost_in_proportion_to_the_containers(tmp_path):
    def prepare(count):
        made, ended = with_containers(count), (exited(f"c{number}") for number in range(count))
        return partial(TerminationMessages(tmp_path).add_to, made, view(made, *ended).runtime)

    assert growth(prepare, 20) < 11


@pytest.mark.parametrize(
    "origin",
    [
        lambda key: {"secretKeyRef": {"name": "big", "key": key}},
        lambda key: {"fieldRef": {"fieldPath": "metadata.name"}},
        lambda key: {"fileKeyRef": {"volumeName": "v", "path": "p", "key": key}},
    ],
    ids=["secret", "field", "file"],
)
def test_variables_do_not_cost_their_number_times_the_size_of_their_source(origin):
    def prepare(count):
        data = {f"k{number}": "YQ==" for number in range(count)}
        spec = container_spec(env=[{"name": key, "valueFrom": origin(key)} for key in data])
        made = pod(containers=[spec])
        made["metadata"]["annotations"] = data
        text = "".join(f"{key}='a'\n" for key in data)
        sources = Sources({("Secret", "big"): {"data": data}})
        inputs = environment.EnvironmentInputs(sources, {}, FACTS, lambda *_: text)
        return partial(environment.build, made, spec, inputs)

    assert growth(prepare, 20) < 11


def test_an_environment_that_keeps_doubling_is_refused():
    spec = container_spec(
        env=[{"name": "A", "value": "a"}, *[{"name": "A", "value": "$(A)$(A)"}] * 40]
    )
    with pytest.raises(MissingReferenceError, match="16 MiB"):
        environment.build(pod(), spec, environment.EnvironmentInputs(Sources(), {}, FACTS))


@pytest.mark.parametrize("args", [["$(A)" * 1000], ["$(A)"] * 1000])
def test_arguments_that_expand_to_more_than_a_process_can_have_are_refused(args):
    with pytest.raises(MissingReferenceError, match="16 MiB"):
        container_config.container(pod(), container_spec(args=args), 0, {"A": "a" * 100_000}, [])
