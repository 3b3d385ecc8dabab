"""Scenarios of scheduling."""

from tests.twin.objects import (
    HOST,
    ZONE,
    beside,
    claim,
    node,
    nodes,
    pod,
    preferred,
    priority,
    replica_set,
    required,
    spread,
    taint,
    term,
    uses,
    volume,
)
from tests.twin.steps import change, create, linger, scenario, wait


@scenario()
def pods_that_fit_nowhere():
    yield create(
        pod("large", container={"resources": {"requests": {"cpu": "100", "memory": "9Ti"}}}),
        pod("device", container={"resources": {"limits": {"example.com/gpu": "1"}}}),
        pod("picky", nodeSelector={"disk": "fast"}),
        pod("lonely", affinity=required("podAffinity", [beside(labels={"app": "db"})])),
        pod("rackless", topologySpreadConstraints=spread("rack")),
    )


@scenario()
def pods_wait_for_claims():
    once = {"accessModes": ["ReadWriteOncePod"]}
    yield create(claim(**once))
    yield create(pod("absent", volumes=uses("absent")), pod("one", volumes=uses()))
    yield create(volume("one", **once)), wait(4)
    yield create(pod("two", volumes=uses()))


@scenario(placement=True)
def affinity_waits_for_its_partner():
    yield create(pod("one", affinity=required("podAffinity", [beside(labels={"app": "db"})])))
    yield create(pod("db", labels={"app": "db"}, nodeName="node-b"))


@scenario()
def spreading_needs_more_zones():
    pods = {"topologySpreadConstraints": spread(ZONE, minDomains=3)}
    yield create(replica_set(3, pods=pods))


@scenario(nodes=[node("a", taints=[taint("NoSchedule")]), node("b"), node("c")], placement=True)
def every_node_has_another_reason():
    port = {"ports": [{"containerPort": 80, "hostPort": 8080}]}
    yield change("Node/node-b", unschedulable=True)
    yield create(pod("one", container=port), pod("two", container=port))
    yield change("Node/node-b", unschedulable=False)


@scenario(nodes=nodes("a"))
def taint_evicts():
    yield create(
        pod("plain"),
        pod("patient", tolerations=[taint("NoExecute", tolerationSeconds=2)]),
        pod("tolerant", tolerations=[taint("NoExecute")]),
    )
    yield linger(), change("Node/node-a", taints=[taint("NoExecute")]), wait(6)


@scenario(nodes=nodes("a"))
def preemption_takes_the_lowest():
    yield create(priority("middle", 10), priority("high", 100))
    yield create(pod("low", cpu="2"), pod("middle", cpu="2", priorityClassName="$NS-middle"))
    yield linger(), create(pod("high", cpu="2", priorityClassName="$NS-high"))
    yield linger(False)


@scenario(nodes=nodes("a"))
def preemption_that_cannot_help():
    yield create(priority("polite", 100, preemptionPolicy="Never"), priority("high", 50))
    yield create(pod("low", cpu="1"), pod("peer", cpu="3", priorityClassName="$NS-high"))
    yield create(
        pod("polite", cpu="1", priorityClassName="$NS-polite"),
        pod("large", cpu="2", priorityClassName="$NS-high"),
    )


@scenario(nodes=[node("a", taints=[taint("PreferNoSchedule")]), *nodes("bc")], placement=True)
def preferences_choose_the_node():
    fond = preferred("nodeAffinity", {"weight": 10, "preference": term(HOST, "node-b")})
    near = preferred("podAffinity", {"weight": 10, "podAffinityTerm": beside()})
    yield create(pod("fond", cpu="2", affinity=fond))
    yield create(pod("plain", labels={}, cpu="100m"), pod("near", labels={}, affinity=near))


@scenario(nodes=[])
def pod_waits_for_a_first_node():
    yield create(pod("one"))
