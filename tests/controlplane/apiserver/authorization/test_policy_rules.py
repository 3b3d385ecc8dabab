from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.controlplane.apiserver.authorization import policy_rules
from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow, allow_paths
from podling.controlplane.apiserver.authorization.policy_rules import PolicyRule, RuleSet
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.authorization.attributes import attributes_of, user


def rules(*objects: Object) -> list[PolicyRule]:
    return list(map(PolicyRule.from_object, objects))


@pytest.mark.parametrize(
    ("rule", "allowed", "refused"),
    [
        (
            allow("*", "*", "*"),
            ["get pods", "create pods/exec web/a", "made-up things/part.example.com web/a"],
            ["get /metrics"],
        ),
        (
            allow("get list", "core", "pods"),
            ["get pods web/a", "list pods web/"],
            ["create pods web/", "get pods/log web/a", "get pods.apps web/a", "get services web/a"],
        ),
        (
            allow("get", "core", "pods/log"),
            ["get pods/log web/a"],
            ["get pods web/a", "get pods/logs web/a", "get services/log web/a"],
        ),
        (
            allow("update", "*", "*/scale"),
            ["update deployments/scale.apps web/a", "update replicationcontrollers/scale web/a"],
            ["update deployments.apps web/a", "update deployments/status.apps web/a"],
        ),
        (
            allow("get list", "core", "secrets", "mine yours"),
            ["get secrets web/mine", "list secrets web/yours"],
            ["get secrets web/others", "list secrets web/"],
        ),
        (
            allow_paths("get", "/metrics /apis/*"),
            ["get /metrics", "get /apis/", "get /apis/apps/v1"],
            ["get /metrics/slis", "get /apis", "post /metrics", "get pods"],
        ),
        (allow_paths("*", "*"), ["get /", "post /made/up"], ["get pods web/a"]),
        (allow_paths("get", "/heal*"), ["get /healthz", "get /healthz/log"], ["get /livez"]),
    ],
)
def test_what_a_rule_allows(rule: Object, allowed: list[str], refused: list[str]) -> None:
    given_rules = RuleSet(rules(rule))
    assert [text for text in allowed if not given_rules.allows(attributes_of("u", text))] == []
    assert [text for text in refused if given_rules.allows(attributes_of("u", text))] == []


@pytest.mark.parametrize(
    ("owned", "wanted", "missing"),
    [
        ([allow("get", "core", "pods")], [allow("get", "core", "pods")], []),
        (
            [allow("get", "core", "pods")],
            [allow("get list", "core", "pods services")],
            [
                '{APIGroups:[""], Resources:["pods"], Verbs:["list"]}',
                '{APIGroups:[""], Resources:["services"], Verbs:["get" "list"]}',
            ],
        ),
        # Several rules cover together what none covers alone.
        (
            [allow("get", "core", "pods"), allow("get", "apps", "pods"), allow("list", "*", "*")],
            [allow("get list", "core apps", "pods")],
            [],
        ),
        ([allow("*", "*", "*")], [allow("get", "core", "pods", "a b")], []),
        (
            [allow("get", "core", "pods", "a")],
            [allow("get", "core", "pods", "a b")],
            ['{APIGroups:[""], Resources:["pods"], ResourceNames:["b"], Verbs:["get"]}'],
        ),
        # A name is less than all names.
        (
            [allow("get", "core", "pods", "a")],
            [allow("get", "core", "pods")],
            ['{APIGroups:[""], Resources:["pods"], Verbs:["get"]}'],
        ),
        # Only the star grants the star.
        (
            [allow("get list watch", "core", "pods")],
            [allow("*", "core", "pods")],
            ['{APIGroups:[""], Resources:["pods"], Verbs:["*"]}'],
        ),
        ([allow("get", "apps", "*/scale")], [allow("get", "apps", "deployments/scale")], []),
        (
            [allow("get", "apps", "*/scale")],
            [allow("get", "apps", "deployments */status")],
            [
                '{APIGroups:["apps"], Resources:["*/status"], Verbs:["get"]}',
                '{APIGroups:["apps"], Resources:["deployments"], Verbs:["get"]}',
            ],
        ),
        ([allow_paths("*", "/apis/*")], [allow_paths("get", "/apis/apps /apis/b/*")], []),
        (
            [allow_paths("get", "/apis/*"), allow("*", "*", "*")],
            [allow_paths("get post", "/apis/apps /metrics")],
            [
                '{NonResourceURLs:["/apis/apps"], Verbs:["post"]}',
                '{NonResourceURLs:["/metrics"], Verbs:["get"]}',
                '{NonResourceURLs:["/metrics"], Verbs:["post"]}',
            ],
        ),
    ],
)
def test_what_rules_leave_uncovered(
    owned: list[Object], wanted: list[Object], missing: list[str]
) -> None:
    left = policy_rules.compact(policy_rules.uncovered(rules(*owned), rules(*wanted)))
    assert sorted(map(str, left)) == sorted(missing)


def some(values: Iterable[str]) -> st.SearchStrategy[tuple[str, ...]]:
    return st.lists(st.sampled_from(sorted(values)), min_size=1, max_size=2, unique=True).map(tuple)


VERBS, GROUPS, NAMES = ("get", "list"), ("", "apps"), ("a", "b")
RESOURCES = ("pods", "pods/scale", "jobs/scale")
ANY_RULE = st.builds(
    PolicyRule,
    some({*VERBS, "*"}),
    some({*GROUPS, "*"}),
    some({*RESOURCES, "*", "*/scale"}),
    st.one_of(st.just(()), some(NAMES)),
)


@given(st.lists(ANY_RULE, max_size=4), ANY_RULE)
def test_who_covers_a_rule_may_do_all_that_it_allows(
    owned: list[PolicyRule], wanted: PolicyRule
) -> None:
    if policy_rules.uncovered(owned, [wanted]):
        return
    mine, theirs = RuleSet(owned), RuleSet([wanted])
    for verb in (*VERBS, "other"):
        for group in (*GROUPS, "other"):
            for resource in (*RESOURCES, "other"):
                for name in (*NAMES, "", "other"):
                    plural, _, part = resource.partition("/")
                    requested = Attributes(
                        user("u"), verb, "", True, group, plural, part, "ns", name
                    )
                    assert mine.allows(requested) or not theirs.allows(requested)


@given(st.lists(ANY_RULE, max_size=4), ANY_RULE)
def test_the_uncovered_parts_are_those_that_no_rule_covers(owned, wanted):
    parts = [part for part in wanted.parts() if not any(own.covers(part) for own in owned)]

    assert policy_rules.uncovered(owned, [wanted]) == parts


def test_a_rule_of_a_billion_parts_is_not_taken_apart():
    many = tuple(f"name-{number}" for number in range(1000))
    wanted = PolicyRule(("get", "list"), many, many, many)
    get, list_ = (PolicyRule((verb,), ("*",), ("*",)) for verb in wanted.verbs)

    assert policy_rules.uncovered([get, list_], [wanted]) == []
    assert policy_rules.uncovered([get], [wanted], most=1) == [
        PolicyRule(("list",), many[:1], many[:1], many[:1])
    ]


@given(ANY_RULE)
def test_a_rule_survives_its_object(rule: PolicyRule) -> None:
    assert PolicyRule.from_object(rule.to_object()) == rule
