"""What a KubeSchedulerConfiguration changes, seen by where a pod goes; and what is refused."""

import re
from random import Random

import pytest

from podling.controlplane.scheduler.configuration.loading import load
from podling.controlplane.scheduler.configuration.schema import ConfigurationError
from podling.controlplane.scheduler.decide import Placement, decide
from podling.controlplane.scheduler.profiles import Listers, Profile
from podling.controlplane.scheduler.snapshot import Snapshot
from tests.controlplane.scheduler.objects import a_node, a_pod, a_profile, points, verdicts
from tests.manifests import an_owner
from tests.twin.objects import WEB, beside, required

HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
PEAK = "[{utilization: 0, score: 0}, {utilization: 50, score: 10}, {utilization: 100, score: 0}]"
FAST = "{matchExpressions: [{key: disk, operator: In, values: [ssd]}]}"
ON_FAST = f"requiredDuringSchedulingIgnoredDuringExecution: {{nodeSelectorTerms: [{FAST}]}}"
BY_DISK = "defaultConstraints: [{maxSkew: 1, topologyKey: disk, whenUnsatisfiable: DoNotSchedule}]"


def profile(fields: str) -> Profile:
    (found,) = load(f"{HEAD}profiles: [{{{fields}}}]").profiles(Listers())
    return found


def args(plugin: str, fields: str) -> str:
    return f"pluginConfig: [{{name: {plugin}, args: {{{fields}}}}}]"


def strategy(fields: str) -> str:
    return args("NodeResourcesFit", f"scoringStrategy: {{{fields}}}")


def ratio(shape: str) -> str:
    return strategy(f"type: RequestedToCapacityRatio, requestedToCapacityRatio: {{shape: {shape}}}")


def weights(found: Profile) -> dict[str, int]:
    return {each.plugin.name: each.weight for each in found.plugins if each.weight}


@pytest.mark.parametrize(
    ("fields", "node"),
    [
        ("", "empty"),
        (strategy("type: MostAllocated"), "full"),
        (ratio(PEAK), "half"),
        (args("NodeAffinity", f"addedAffinity: {{{ON_FAST}}}"), "half"),
        (args("PodTopologySpread", f"defaultingType: List, {BY_DISK}"), "half"),
        ("plugins: {filter: {disabled: [{name: NodeUnschedulable}]}}", "cordoned"),
        ("plugins: {multiPoint: {disabled: [{name: NodeUnschedulable}]}}", "cordoned"),
    ],
)
def test_a_profile_decides_where_a_pod_goes(fields: str, node: str) -> None:
    def cores(count: int) -> dict[str, str]:
        return {"cpu": str(count), "memory": f"{2 * count}Gi"}

    nodes = (
        a_node("empty"),
        a_node("half", [a_pod("a", requests=cores(1))], labels={"disk": "ssd"}),
        a_node("full", [a_pod("b", requests=cores(3))]),
        a_node("cordoned", cpu="40", memory="80Gi", unschedulable=True),
    )
    pod = a_pod(requests=cores(1), owner=an_owner("ReplicaSet", "web"))
    verdict = decide(pod, Snapshot.of(nodes), profile(fields), Random(1))
    assert isinstance(verdict, Placement)
    assert verdict.node_name == node


def test_an_extension_point_overrides_multi_point_and_that_the_defaults() -> None:
    defaults = weights(a_profile())
    assert weights(profile("plugins: null")) == defaults
    multi_point = "enabled: [{name: ImageLocality, weight: 5}, {name: NodeAffinity, weight: 7}]"
    score = "enabled: [{name: NodeAffinity, weight: 9}]"
    both = profile(f"plugins: {{multiPoint: {{{multi_point}}}, score: {{{score}}}}}")
    assert weights(both) == defaults | {"ImageLocality": 5, "NodeAffinity": 9}
    only = profile(f"plugins: {{score: {{disabled: [{{name: '*'}}], {score}}}}}")
    assert weights(only) == {"NodeAffinity": 9}
    assert only.filters_by("NodeResourcesFit")
    assert only.preempts
    assert not profile("plugins: {postFilter: {disabled: [{name: '*'}]}}").preempts


def test_arguments_set_the_limits_of_preemption_and_of_binding_volumes() -> None:
    preempting = profile(args("DefaultPreemption", "minCandidateNodesAbsolute: 3"))
    assert preempting.preemption_candidates == (3, 10)
    assert profile(args("VolumeBinding", "bindTimeoutSeconds: 7")).volume_bind_timeout == 7


@pytest.mark.parametrize(("weight", "node"), [(1, "wanted"), (0, "empty")])
def test_the_required_affinity_of_a_running_pod_attracts_by_its_weight(
    weight: int, node: str
) -> None:
    term = {"labelSelector": {"matchLabels": {"app": "db"}}, "topologyKey": "zone"}
    near = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    web = a_pod("web", requests={"cpu": "1", "memory": "2Gi"}, affinity=near)
    nodes = a_node("empty"), a_node("wanted", [web], labels={"zone": "a"})
    weighted = profile(args("InterPodAffinity", f"hardPodAffinityWeight: {weight}"))
    verdict = decide(a_pod(labels={"app": "db"}), Snapshot.of(nodes), weighted, Random(1))
    assert isinstance(verdict, Placement)
    assert verdict.node_name == node


def test_profiles_inherit_the_percentage_and_what_has_no_effect_is_reported() -> None:
    config = load(
        f"{HEAD}percentageOfNodesToScore: 50\nleaderElection: {{leaderElect: false}}\n"
        "profiles: [{schedulerName: a}, {schedulerName: b, percentageOfNodesToScore: 20}]"
    )
    found = [each.feasible_nodes_to_find(1000) for each in config.profiles(Listers())]
    assert found == [500, 200]
    assert [text.partition(":")[0] for text in config.warnings] == ["leaderElection", "profiles"]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", "Expected `object`"),
        ("{", "not valid YAML"),
        (HEAD.replace("/v1", "/v1beta1"), "apiVersion: "),
        (HEAD + "percentageOfNodesToScore: 101", "percentageOfNodesToScore: Expected `int` <= 100"),
        (HEAD + "podInitialBackoffSeconds: 11", "podMaxBackoffSeconds: must be greater"),
        (HEAD + "extenders: [{urlPrefix: x}]", "extenders: "),
        (HEAD + "profiles: [{schedulerName: a}, {}]", "profiles[1].schedulerName: Required"),
        (HEAD + "profiles: [&a {schedulerName: a}, *a]", "profiles[1].schedulerName: Duplicate"),
    ],
)
def test_a_bad_file_is_refused_with_the_path(text: str, error: str) -> None:
    with pytest.raises(ConfigurationError) as raised:
        load(text)
    assert str(raised.value).startswith(error)


STRATEGY = ".pluginConfig[0].args.scoringStrategy"


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ("plugin: {}", ": Object contains unknown field `plugin`"),
        ("plugins: {scores: {}}", ".plugins.scores: unknown extension point"),
        ("plugins: {score: {enabled: [{name: Best}]}}", ".plugins.score.enabled[0].name: "),
        ("plugins: {score: {enabled: [{name: NodePorts}]}}", ".plugins.score.enabled[0].name: "),
        ("plugins: {multiPoint: {disabled: [{name: '*'}]}}", ".plugins.queueSort: PrioritySort"),
        ("plugins: {preBind: {disabled: [{name: VolumeBinding}]}}", ".plugins.preBind: "),
        (args("NodePorts", "ports: 3"), ".pluginConfig[0].args: "),
        (args("NodeAffinity", f"addedAffinity: {{{ON_FAST}}}".replace(" In", " Is")), ".pluginC"),
        (args("PodTopologySpread", BY_DISK), ".pluginConfig[0].args.defaultingType: "),
        (
            args("NodeResourcesBalancedAllocation", "resources: [{name: cpu, weight: 2}]"),
            ".pluginConfig[0].args.resources[0].weight: must be 1",
        ),
        (
            args(
                "DefaultPreemption", "minCandidateNodesAbsolute: 0, minCandidateNodesPercentage: 0"
            ),
            ".pluginConfig[0].args.minCandidateNodesAbsolute: ",
        ),
        (strategy("type: Fullest"), f"{STRATEGY}.type: "),
        (strategy("resources: [{name: cpu, weight: 101}]"), f"{STRATEGY}.resources[0].weight: "),
        (ratio("[]"), f"{STRATEGY}.requestedToCapacityRatio.shape: "),
        (ratio("[{}, {}]"), f"{STRATEGY}.requestedToCapacityRatio.shape[1].utilization: "),
    ],
)
def test_a_bad_profile_is_refused_with_the_path(fields: str, error: str) -> None:
    with pytest.raises(ConfigurationError) as raised:
        profile(fields)
    assert str(raised.value).startswith(f"profiles[0]{error}")


def test_the_default_weights_are_those_of_upstream() -> None:
    assert weights(a_profile()) == {
        "TaintToleration": 3,
        **dict.fromkeys(
            ("NodeAffinity", "PodTopologySpread", "InterPodAffinity", "DynamicResources"), 2
        ),
        **dict.fromkeys(
            ("NodeResourcesFit", "NodeResourcesBalancedAllocation", "ImageLocality"), 1
        ),
    }
    assert (
        weights(profile("plugins: {score: {enabled: [{name: NodeAffinity}]}}"))["NodeAffinity"] == 1
    )


def test_a_file_may_spell_out_the_defaults_of_upstream() -> None:
    enabled = {
        "preEnqueue": "SchedulingGates DynamicResources DefaultPreemption",
        "preFilter": "NodePorts",
        "filter": "NodeName",
        "postFilter": "DynamicResources",
        "preScore": "VolumeBinding",
        "reserve": "VolumeBinding DynamicResources",
        "permit": "",
        "postBind": "",
    }
    plugins = {
        at: {"enabled": [{"name": n} for n in names.split()]} for at, names in enabled.items()
    }
    found = profile(f"plugins: {plugins}, {args('VolumeBinding', 'kind: VolumeBindingArgs')}")
    assert not found.may_enqueue(a_pod(schedulingGates=[{"name": "wait"}]))
    config = load(
        f"{HEAD}clientConnection: {{}}\ndelayCacheUntilActive: false\nparallelism: 16\n"
        "enableProfiling: true\nenableContentionProfiling: true\n"
        "podInitialBackoffSeconds: 3\npodMaxBackoffSeconds: 3\n"
        "percentageOfNodesToScore: 50\nprofiles: [{percentageOfNodesToScore: 0}]"
    )
    assert (len(config.warnings), config.pending.backoff_first, config.pending.backoff_cap) == (
        5,
        3,
        3,
    )
    assert [each.percentage_of_nodes_to_score for each in config.profiles(Listers())] == [0]


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ("plugins: {score: {disabled: [{name: Best}]}}", "does not exist"),
        ("plugins: {score: {enabled: [&a {name: NodeAffinity}, *a]}}", "[1].name: Duplicate"),
        ("pluginConfig: [&a {name: NodeAffinity}, *a]", "[1].name: Duplicate"),
        (strategy("resources: [&a {name: cpu}, *a]"), "[1].name: Duplicate"),
        (args("Best", ""), "does not exist"),
        ("plugins: {score: {enabled: [{name: Best}]}}", "does not exist"),
        ("plugins: {filter: {enabled: [{name: ImageLocality}]}}", "does not extend filter"),
        (args("VolumeBinding", "kind: Other"), "must be VolumeBindingArgs"),
        (strategy(f"requestedToCapacityRatio: {{shape: {PEAK}}}"), "must not be specified"),
    ],
)
def test_names_must_exist_and_differ(fields: str, error: str) -> None:
    with pytest.raises(ConfigurationError, match=re.escape(error)):
        profile(fields)


def test_arguments_reach_their_plugins() -> None:
    def plugin(name: str, fields: str):
        return next(
            each.plugin for each in profile(args(name, fields)).plugins if each.plugin.name == name
        )

    fit = plugin(
        "NodeResourcesFit", "ignoredResources: [cpu, a.io/x], ignoredResourceGroups: [b.io]"
    )
    greedy = a_pod(requests={"cpu": "9", "a.io/x": "1", "b.io/y": "1"})
    assert verdicts(fit, greedy, a_node()) == [["Insufficient cpu"]]
    shaped = f"type: RequestedToCapacityRatio, requestedToCapacityRatio: {{shape: {PEAK}}}"
    fit = plugin("NodeResourcesFit", f"scoringStrategy: {{{shaped}, resources: [{{name: cpu}}]}}")
    assert points(fit, a_pod(requests={"cpu": "1"}), a_node()) == [50]
    fan = a_pod("fan", affinity=required("podAffinity", [beside()]))
    nodes = a_node("n1", [fan], labels={"disk": "ssd"}), a_node("n2")
    wish = f"preferredDuringSchedulingIgnoredDuringExecution: [{{weight: 1, preference: {FAST}}}]"
    assert points(plugin("NodeAffinity", f"addedAffinity: {{{wish}}}"), a_pod(), *nodes) == [100, 0]
    deaf = plugin("InterPodAffinity", "ignorePreferredTermsOfExistingPods: true")
    assert points(deaf, a_pod(labels=WEB), *nodes) is None


def test_a_file_without_profiles_has_the_default_one() -> None:
    config = load(HEAD)
    [found] = config.profiles(Listers())
    assert (found.scheduler_name, config.warnings) == ("default-scheduler", ())
    assert weights(found) == weights(a_profile())
    with pytest.raises(ConfigurationError, match="profiles"):
        load(f"{HEAD}profiles: []\nprofiles: []")


@pytest.mark.parametrize(
    ("fields", "least", "most"),
    [
        ("percentageOfNodesToScore: %d", 0, 100),
        (args("InterPodAffinity", "hardPodAffinityWeight: %d"), 0, 100),
        (args("DefaultPreemption", "minCandidateNodesPercentage: %d"), 0, 100),
        (args("DefaultPreemption", "minCandidateNodesAbsolute: %d"), 0, 2**31 - 1),
        (
            args("PodTopologySpread", f"defaultingType: List, {BY_DISK.replace('1', '%d')}"),
            1,
            2**31 - 1,
        ),
        (strategy("resources: [{name: x, weight: %d}]"), 1, 100),
        (ratio("[{utilization: %d}]"), 0, 100),
        (ratio("[{score: %d}]"), 0, 10),
    ],
)
def test_a_number_must_be_in_its_range(fields: str, least: int, most: int) -> None:
    for valid, invalid in ((least, least - 1), (most, most + 1)):
        profile(fields % valid)
        with pytest.raises(ConfigurationError, match="Expected `int`"):
            profile(fields % invalid)


@pytest.mark.parametrize("point", ["reserve", "preBind"])
@pytest.mark.parametrize("name", ["VolumeBinding", "DynamicResources"])
def test_a_plugin_that_filters_by_claims_must_also_bind_them(point: str, name: str) -> None:
    off = {"disabled": [{"name": name}]}
    with pytest.raises(ConfigurationError, match=f"{point}: {name} must be enabled"):
        profile(f"plugins: {{{point}: {off}}}")
    assert not profile(f"plugins: {{{point}: {off}, filter: {off}}}").filters_by(name)


def test_a_strategy_without_resources_weighs_cpu_and_memory_alike() -> None:
    plugins = {each.plugin.name: each.plugin for each in profile(strategy("")).plugins}
    pod = a_pod(requests={"cpu": "1", "memory": "6Gi"})
    assert points(plugins["NodeResourcesFit"], pod, a_node()) == [50]


def test_the_first_and_the_longest_back_off_are_separate_settings() -> None:
    pending = load(f"{HEAD}podInitialBackoffSeconds: 2\npodMaxBackoffSeconds: 7").pending
    assert (pending.backoff_first, pending.backoff_cap) == (2, 7)


@pytest.mark.parametrize(("selector", "fits"), [({}, False), ({"disk": "ssd"}, True)])
def test_a_default_constraint_honors_affinity_and_ignores_taints(selector, fits) -> None:
    owner = an_owner("ReplicaSet")
    nodes = (
        a_node("n1", [a_pod("there", owner=owner)], labels={"disk": "ssd"}),
        a_node("n2", labels={"disk": "tape"}, taints=[{"key": "x", "effect": "NoSchedule"}]),
    )
    listed = profile(args("PodTopologySpread", f"defaultingType: List, {BY_DISK}"))
    pod = a_pod(owner=owner, nodeSelector=selector)
    assert isinstance(decide(pod, Snapshot.of(nodes), listed, Random(1)), Placement) is fits


def test_the_arguments_of_several_plugins_all_apply() -> None:
    found = profile(
        "pluginConfig: [{name: VolumeBinding, args: {bindTimeoutSeconds: 7}},"
        " {name: DefaultPreemption, args: {minCandidateNodesPercentage: 3}}, {name: NodeAffinity}]"
    )
    assert (found.volume_bind_timeout, found.preemption_candidates) == (7, (100, 3))
    assert weights(found) == weights(a_profile())


def test_duplicate_default_constraints_are_refused_unless_a_cluster_has_stored_them() -> None:
    def file(*actions: str) -> str:
        listed = [
            {"maxSkew": 1, "topologyKey": "disk", "whenUnsatisfiable": one} for one in actions
        ]
        fields = args("PodTopologySpread", f"defaultingType: List, defaultConstraints: {listed}")
        return f"{HEAD}profiles: [{{{fields}}}]"

    assert load(file("DoNotSchedule", "ScheduleAnyway")).profiles(Listers())
    twice = file("DoNotSchedule", "DoNotSchedule")
    with pytest.raises(ConfigurationError, match=r"defaultConstraints\[1\]: Duplicate value"):
        load(twice)
    assert load(twice, is_stored=True).profiles(Listers())
