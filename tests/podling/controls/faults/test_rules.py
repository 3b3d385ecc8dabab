import msgspec
import pytest
from msgspec.structs import replace

from podling.controls.faults.rules import Call, Rule

CALL = Call("ada", "manager/v1 (linux)", "update", "apps", "deployments", "", "shop", "web")
KUBELET = {"user": "system:node:node-1", "agent": "kubelet/node-1"}


def rule(**fields):
    return msgspec.convert({"action": "fail", "code": 500, **fields}, Rule)


@pytest.mark.parametrize(
    ("fields", "call", "matches"),
    [
        ({}, {"subresource": "status"}, True),
        ({"user": "ada", "userAgent": "manager", "verbs": ["update", "patch"]}, {}, True),
        ({"user": "ad"}, {}, False),
        ({"userAgent": "kubectl"}, {}, False),
        ({"verbs": ["patch"]}, {}, False),
        ({"resource": "deployments"}, {}, True),
        ({"resource": "deployments.apps"}, {}, True),
        ({"resource": "deployments.example.com"}, {}, False),
        ({"resource": "deployments"}, {"subresource": "status"}, False),
        ({"resource": "deployments/status"}, {}, False),
        ({"resource": "*/status"}, {"subresource": "status"}, True),
        ({"namespace": "shop", "name": "w*"}, {}, True),
        ({"namespace": "other"}, {}, False),
        ({"namespace": "shop"}, {"namespace": None}, True),
        ({"namespace": "shop"}, {"namespace": ""}, False),
        ({"name": "*"}, {"name": ""}, False),
        ({}, KUBELET, False),
        ({}, {"user": "system:kube-controller-manager"}, False),
        ({}, {"agent": "podling"}, False),
        ({"user": "*"}, KUBELET, False),
        ({"user": "system:node:*"}, KUBELET, True),
        ({"userAgent": "kubelet"}, KUBELET, True),
    ],
)
def test_matching(fields, call, matches):
    given, made = rule(**fields), replace(CALL, **call)
    assert (given.matches_kind(made) and given.matches_object(made)) is matches


def test_a_seed_decides_which_calls_fire():
    def fired(seed):
        return [n for n in range(1, 1001) if rule(probability=0.25, seed=seed).fires_at(n)]

    assert fired(1) == fired(1) != fired(2)
    assert 200 < len(fired(1)) < 300


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"action": "fail"}, "fail needs a code"),
        ({"action": "fail", "code": 200}, ">= 400"),
        ({"action": "delay"}, "delay needs seconds"),
        ({"action": "expire", "code": 500}, "code is only for fail"),
        ({"action": "expire", "verb": "get"}, "unknown field `verb`"),
        ({"action": "lose-response", "verbs": ["get"]}, "applies only to create"),
        ({"action": "stale", "seconds": 1, "resourceVersion": "5"}, "either lags"),
        ({"action": "cut-off", "nth": 1}, "needs a user"),
        ({"action": "cut-off", "user": "ada"}, "needs nth"),
    ],
)
def test_a_rule_that_makes_no_sense_is_refused(fields, text):
    with pytest.raises(msgspec.ValidationError, match=text):
        msgspec.convert(fields, Rule)
