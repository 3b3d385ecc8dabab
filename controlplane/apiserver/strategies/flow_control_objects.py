"""The default FlowSchemas and PriorityLevelConfigurations of every cluster.

Source: k8s.io/apiserver's `apis/flowcontrol/bootstrap`.
"""

from collections.abc import Mapping

from podling.kube.objects.meta import Object

AUTO_UPDATE = "apf.kubernetes.io/autoupdate-spec"

EVERYONE = ("system:unauthenticated", "system:authenticated")
_EVERYTHING = {
    "resourceRules": [
        {
            "verbs": ["*"],
            "apiGroups": ["*"],
            "resources": ["*"],
            "clusterScope": True,
            "namespaces": ["*"],
        }
    ],
    "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
}


def _groups(*names: str) -> list[Object]:
    return [{"kind": "Group", "group": {"name": name}} for name in names]


def _users(*names: str) -> list[Object]:
    return [{"kind": "User", "user": {"name": name}} for name in names]


_SYSTEM_ACCOUNTS = [
    {"kind": "ServiceAccount", "serviceAccount": {"namespace": "kube-system", "name": "*"}}
]


def _resources(verbs: str, group: str, resources: str, *, everywhere: bool = False) -> Object:
    rule: Object = {
        "verbs": verbs.split(),
        "apiGroups": [group],
        "resources": resources.split(),
        "namespaces": ["*"],
    }
    return {**rule, "clusterScope": True} if everywhere else rule


def _schema(level: str, precedence: int, flows: str, rule: Object) -> Object:
    spec: Object = {
        "priorityLevelConfiguration": {"name": level},
        "matchingPrecedence": precedence,
        "rules": [rule],
    }
    return {**spec, "distinguisherMethod": {"type": flows}} if flows else spec


def _level(shares: int, lendable: int, queues: int, hand: int) -> Object:
    queuing = {"queues": queues, "handSize": hand, "queueLengthLimit": 50}
    return {
        "type": "Limited",
        "limited": {
            "nominalConcurrencyShares": shares,
            "lendablePercent": lendable,
            "limitResponse": {"type": "Queue", "queuing": queuing},
        },
    }


MANDATORY_LEVELS: Mapping[str, Object] = {
    "catch-all": {
        "type": "Limited",
        "limited": {
            "nominalConcurrencyShares": 5,
            "lendablePercent": 0,
            "limitResponse": {"type": "Reject"},
        },
    },
    "exempt": {
        "type": "Exempt",
        "exempt": {"nominalConcurrencyShares": 0, "lendablePercent": 0},
    },
}
"""The specs of the mandatory priority levels. Only the shares of `exempt` may be changed."""

MANDATORY_SCHEMAS: Mapping[str, Object] = {
    "exempt": _schema("exempt", 1, "", {"subjects": _groups("system:masters"), **_EVERYTHING}),
    "catch-all": _schema(
        "catch-all", 10000, "ByUser", {"subjects": _groups(*EVERYONE), **_EVERYTHING}
    ),
}

LEVELS: Mapping[str, Object] = {
    **MANDATORY_LEVELS,
    "system": _level(30, 33, 64, 6),
    "node-high": _level(40, 25, 64, 6),
    "leader-election": _level(10, 0, 16, 4),
    "workload-high": _level(40, 50, 128, 6),
    "workload-low": _level(100, 90, 128, 6),
    "global-default": _level(20, 50, 128, 6),
}

SCHEMAS: Mapping[str, Object] = {
    **MANDATORY_SCHEMAS,
    "system-nodes": _schema(
        "system", 500, "ByUser", {"subjects": _groups("system:nodes"), **_EVERYTHING}
    ),
    "system-node-high": _schema(
        "node-high",
        400,
        "ByUser",
        {
            "subjects": _groups("system:nodes"),
            "resourceRules": [
                _resources("*", "", "nodes nodes/status", everywhere=True),
                _resources("*", "coordination.k8s.io", "leases"),
            ],
        },
    ),
    "probes": _schema(
        "exempt",
        2,
        "",
        {
            "subjects": _groups(*EVERYONE),
            "nonResourceRules": [
                {"verbs": ["get"], "nonResourceURLs": ["/healthz", "/readyz", "/livez"]}
            ],
        },
    ),
    "system-leader-election": _schema(
        "leader-election",
        100,
        "ByUser",
        {
            "subjects": [
                *_users("system:kube-controller-manager", "system:kube-scheduler"),
                *_SYSTEM_ACCOUNTS,
            ],
            "resourceRules": [_resources("get create update", "coordination.k8s.io", "leases")],
        },
    ),
    "kube-controller-manager": _schema(
        "workload-high",
        800,
        "ByNamespace",
        {"subjects": _users("system:kube-controller-manager"), **_EVERYTHING},
    ),
    "kube-scheduler": _schema(
        "workload-high",
        800,
        "ByNamespace",
        {"subjects": _users("system:kube-scheduler"), **_EVERYTHING},
    ),
    "kube-system-service-accounts": _schema(
        "workload-high", 900, "ByNamespace", {"subjects": _SYSTEM_ACCOUNTS, **_EVERYTHING}
    ),
    "service-accounts": _schema(
        "workload-low",
        9000,
        "ByUser",
        {"subjects": _groups("system:serviceaccounts"), **_EVERYTHING},
    ),
    "global-default": _schema(
        "global-default", 9900, "ByUser", {"subjects": _groups(*EVERYONE), **_EVERYTHING}
    ),
}


def objects(specs: Mapping[str, Object]) -> list[Object]:
    """Return objects with these specs, annotated as updatable by the server."""
    annotations = {AUTO_UPDATE: "true"}
    return [
        {"metadata": {"name": name, "annotations": annotations}, "spec": spec}
        for name, spec in specs.items()
    ]
