"""Scenarios of scheduling."""

from tests.twin.objects import (
    HOST,
    WEB,
    ZONE,
    beside,
    budget,
    claim,
    node,
    nodes,
    pod,
    preferred,
    priority,
    replica_set,
    required,
    service,
    spread,
    taint,
    term,
    thing,
    uses,
    volume,
)
from tests.twin.steps import (
    become,
    change,
    create,
    delete,
    linger,
    patch,
    relabel,
    scenario,
    wait,
)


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
    yield create(
        pod("low", requests={"cpu": "2"}),
        pod("middle", requests={"cpu": "2"}, priorityClassName="$NS-middle"),
    )
    yield linger(), create(pod("high", requests={"cpu": "2"}, priorityClassName="$NS-high"))
    yield linger(False)


@scenario(nodes=nodes("a"))
def preemption_that_cannot_help():
    yield create(priority("polite", 100, preemptionPolicy="Never"), priority("high", 50))
    yield create(
        pod("low", requests={"cpu": "1"}),
        pod("peer", requests={"cpu": "3"}, priorityClassName="$NS-high"),
    )
    yield create(
        pod("polite", requests={"cpu": "1"}, priorityClassName="$NS-polite"),
        pod("large", requests={"cpu": "2"}, priorityClassName="$NS-high"),
    )


@scenario(nodes=[node("a", taints=[taint("PreferNoSchedule")]), *nodes("bc")], placement=True)
def preferences_choose_the_node():
    fond = preferred("nodeAffinity", {"weight": 10, "preference": term(HOST, "node-b")})
    near = preferred("podAffinity", {"weight": 10, "podAffinityTerm": beside()})
    yield create(pod("fond", requests={"cpu": "2"}, affinity=fond))
    yield create(
        pod("plain", labels={}, requests={"cpu": "100m"}), pod("near", labels={}, affinity=near)
    )


@scenario(nodes=[])
def pod_waits_for_a_first_node():
    yield create(pod("one"))


@scenario(placement=True)
def gates_hold_a_pod():
    gates = [{"name": "example.com/a"}, {"name": "example.com/b"}]
    yield create(
        pod("one", schedulingGates=gates),
        pod("two", schedulingGates=gates, nodeSelector={"disk": "none"}),
    )
    yield change("Pod/one", schedulingGates=gates[:1], nodeSelector={HOST: "node-b"})
    yield change("Pod/one", schedulingGates=None), change("Pod/two", schedulingGates=None)
    yield change("Pod/two", activeDeadlineSeconds=900), relabel("Pod/two", more="x")


@scenario()
def pods_that_name_their_node():
    def on(*names):
        fields = [{"key": "metadata.name", "operator": "In", "values": [name]} for name in names]
        return required("nodeAffinity", {"nodeSelectorTerms": [{"matchFields": fields}]})

    yield create(
        pod("large", requests={"cpu": "100"}, affinity=on("node-a")),
        pod("absent", affinity=on("absent")),
        pod("torn", affinity=on("node-a", "node-b")),
    )


@scenario(nodes=nodes("abc"))
def messages_are_refreshed_only_by_hints():
    yield create(
        pod("large", requests={"cpu": "9"}),
        pod("picky", nodeSelector={"disk": "fast"}),
        pod("small", nodeName="node-a"),
        pod("lonely", affinity=required("podAffinity", [beside(labels={"app": "db"})])),
    )
    yield change("Node/node-b", taints=[taint("NoSchedule")])
    yield delete("Node/node-c")
    yield delete("Pod/small")
    yield relabel("Node/node-b", disk="fast")
    yield change("Node/node-b", taints=None)


@scenario(nodes=nodes("ab"), placement=True)
def only_replicas_and_pods_of_services_are_spread():
    yield create(
        pod("ballast", labels={}, requests={"cpu": "1"}, nodeName="node-b"),
        pod("first", nodeName="node-a"),
    )
    yield create(pod("second"))
    yield create(service())
    yield create(pod("third"))


@scenario(nodes=[node("a"), node("b", "b", taints=[taint("NoSchedule")])], placement=True)
def spreading_and_a_tainted_zone():
    yield create(
        pod("one", topologySpreadConstraints=spread(ZONE)),
        pod("two", topologySpreadConstraints=spread(ZONE)),
    )
    yield create(
        pod("honors", topologySpreadConstraints=spread(ZONE, nodeTaintsPolicy="Honor")),
        pod(
            "keyed",
            labels=WEB | {"v": "2"},
            topologySpreadConstraints=spread(ZONE, matchLabelKeys=["v"]),
        ),
    )
    yield change("Node/node-b", taints=None)


@scenario(nodes=nodes("a"))
def anti_affinity_works_both_ways():
    apart = required("podAntiAffinity", [beside()])
    yield create(pod("one"))
    yield create(pod("shy", labels={}, affinity=apart))
    yield relabel("Pod/one", app="other")
    yield create(pod("two"))


@scenario(nodes=nodes("ab"), placement=True)
def preemption_respects_a_budget_and_is_outbid():
    yield create(priority("middle", 10), priority("high", 100), priority("top", 200))
    yield create(
        pod("guarded", requests={"cpu": "3"}, nodeName="node-a"),
        pod(
            "free",
            labels={},
            requests={"cpu": "3"},
            nodeName="node-b",
            priorityClassName="$NS-middle",
        ),
    )
    yield create(budget(minAvailable=1))
    yield (
        linger(),
        create(pod("high", labels={}, requests={"cpu": "3"}, priorityClassName="$NS-high")),
    )
    yield create(pod("small", labels={}, requests={"cpu": "1"}, nodeSelector={HOST: "node-b"}))
    yield create(pod("top", labels={}, requests={"cpu": "3"}, priorityClassName="$NS-top"))
    # If both victims ended at once, `top` would take whichever node is free first.
    yield delete("Pod/free", gracePeriodSeconds=0)
    yield linger(False)


@scenario(nodes=[node("a", room={"pods": "1"})])
def room_goes_to_the_first_in_line():
    yield create(priority("polite", 9, preemptionPolicy="Never"), pod("one"))
    yield create(pod("two"), pod("polite", priorityClassName="$NS-polite"))
    yield become("exit:0", "one")
    yield patch("Node/node-a/status", status={"allocatable": {"pods": "2"}})


_GPU = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "$NS"}}]}}


def _gpu_on_a_node():
    pool = {"name": "pool", "generation": 1, "resourceSliceCount": 1}
    offer = {
        "driver": "$NS.example.com",
        "nodeName": "node-b",
        "pool": pool,
        "devices": [{"name": "gpu"}],
    }
    own = {"cel": {"expression": "device.driver == '$NS.example.com'"}}
    return create(
        thing("DeviceClass", "$NS", spec={"selectors": [own]}),
        thing("ResourceSlice", "$NS", spec=offer),
    )


@scenario(placement=True)
def devices_from_a_template():
    wanted = [{"name": "gpu", "resourceClaimTemplateName": "web"}]
    yield create(pod("one", resourceClaims=wanted))
    yield (
        create(thing("ResourceClaimTemplate", spec={"metadata": {"labels": WEB}, "spec": _GPU})),
        wait(6),
    )
    yield _gpu_on_a_node()
    yield create(pod("two", resourceClaims=wanted))
    yield become("exit:0", "one")
    yield delete("Pod/two")


@scenario(placement=True)
def devices_of_a_shared_claim():
    wanted = [{"name": "gpu", "resourceClaimName": "web"}]
    yield _gpu_on_a_node(), create(pod("one", resourceClaims=wanted))
    yield create(thing("ResourceClaim", spec=_GPU))
    yield create(
        pod("two", resourceClaims=wanted),
        pod("far", resourceClaims=wanted, nodeSelector={HOST: "node-a"}),
    )
    yield delete("Pod/far"), delete("ResourceClaim/web"), delete("Pod/one")
    yield delete("Pod/two")


@scenario(placement=True)
def affinity_by_namespace_selector():
    near = beside(namespaceSelector={"matchLabels": {"team": "$NS"}})
    yield create(pod("db", nodeName="node-a"))
    yield create(pod("one", labels={}, affinity=required("podAffinity", [near])))
    yield relabel("Namespace/$NS", team="$NS")
    yield create(pod("two", labels={}, affinity=required("podAffinity", [near])))


@scenario(nodes=nodes("a"))
def same_verdict_keeps_its_generation():
    yield create(pod("small"), pod("large", requests={"cpu": "99"}))
    yield change("Pod/large", activeDeadlineSeconds=999)
    yield delete("Pod/small")


@scenario(placement=True)
def runtime_class_adds_overhead():
    fields = {
        "overhead": {"podFixed": {"cpu": "250m"}},
        "scheduling": {"nodeSelector": {HOST: "node-c"}},
    }
    yield create(thing("RuntimeClass", "$NS", handler="runc", **fields))
    yield create(
        pod("one", runtimeClassName="$NS"),
        pod("large", requests={"cpu": "64"}, runtimeClassName="$NS"),
    )


@scenario(nodes=nodes("a"))
def preemption_for_a_host_port_and_anti_affinity():
    port = {"labels": {}, "container": {"ports": [{"containerPort": 80, "hostPort": 80}]}}
    apart = required("podAntiAffinity", [beside()])
    yield create(priority("high", 9), pod("port", **port), pod("foe"), pod("other", labels={}))
    yield linger(), create(pod("high", affinity=apart, priorityClassName="$NS-high", **port))
    yield linger(False)
