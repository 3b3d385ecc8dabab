#!/usr/bin/env python3
"""Benchmark one authorization decision with the default roles and hundreds of bindings.

    benchmarks/authorizing.py [--bindings 500] [--runs 9]

Measures the CPU time per decision of the whole chain (node authorizer, then RBAC). Half of the
bindings are cluster-wide and half are namespaced. Each has its own subject.
"""

import argparse
import time

from measuring import Goal, report

from podling.controlplane.apiserver import users
from podling.controlplane.apiserver.authorization.authz import Attributes, AuthorizerChain
from podling.controlplane.apiserver.authorization.bootstrap_policy import policy
from podling.controlplane.apiserver.authorization.node_authorizer import NodeAuthorizer
from podling.controlplane.apiserver.authorization.node_graph import NodeGraph
from podling.controlplane.apiserver.authorization.rbac import GROUP, RbacAuthorizer, RbacIndex
from podling.controlplane.apiserver.users import User
from podling.kube.objects.meta import Object

DECISIONS = 2_000
GOAL = Goal(10, "us")


def binding(number: int) -> Object:
    namespace = f"team-{number % 50}" if number % 2 else ""
    subject = (
        {"kind": "User", "name": f"user-{number}"},
        {"kind": "Group", "name": f"group-{number}"},
        {"kind": "ServiceAccount", "name": f"app-{number}", "namespace": f"team-{number % 50}"},
    )[number % 3]
    return {
        "kind": "RoleBinding" if namespace else "ClusterRoleBinding",
        "metadata": {"name": f"b-{number}", "namespace": namespace},
        "roleRef": {"apiGroup": GROUP, "kind": "ClusterRole", "name": "system:aggregate-to-edit"},
        "subjects": [subject],
    }


def pod(number: int) -> Object:
    return {
        "kind": "Pod",
        "metadata": {"name": f"p-{number}", "namespace": "team-1"},
        "spec": {"nodeName": f"n-{number % 20}", "volumes": [{"secret": {"secretName": "s"}}]},
    }


def asked(user: User, verb: str, resource: str, name: str = "") -> Attributes:
    return Attributes(
        user, verb, is_resource=True, resource=resource, namespace="team-1", name=name
    )


def microseconds(chain: AuthorizerChain, attributes: Attributes) -> float:
    began = time.process_time()
    for _ in range(DECISIONS):
        chain.authorize(attributes)
    return (time.process_time() - began) / DECISIONS * 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--bindings", type=int, default=500)
    parser.add_argument("--runs", type=int, default=9)
    options = parser.parse_args()
    index, graph = RbacIndex(), NodeGraph()
    index.load([*policy.objects(), *map(binding, range(options.bindings))])
    graph.load(map(pod, range(5_000)))
    chain = AuthorizerChain({"node": NodeAuthorizer(graph), "rbac": RbacAuthorizer(index)})
    known = (users.AUTHENTICATED,)
    node = User("system:node:n-1", (users.NODES, *known))
    for what, attributes in {
        "a user, allowed in a namespace": asked(User("user-51", known), "create", "pods"),
        "a member of 20 groups, refused": asked(
            User("ann", (*(f"group-{number}" for number in range(19)), *known)), "get", "nodes"
        ),
        "the scheduler, allowed": asked(User("system:kube-scheduler", known), "list", "pods"),
        "a node, its pod's secret": asked(node, "get", "secrets", "s"),
    }.items():
        times = [microseconds(chain, attributes) for _ in range(options.runs)]
        report(what, times, "us", GOAL)


if __name__ == "__main__":
    main()
