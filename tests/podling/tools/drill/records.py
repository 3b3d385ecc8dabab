"""Made-up records of a round, in which the fault begins at time 10."""

from functools import partial

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill import findings
from podling.tools.drill.drills import Drill
from podling.tools.drill.record import Connection, Inspection, PodHistory, Record, Request
from tests import manifests

WEB = "deployment/web"


def life(name, ready=0.0, workload=WEB, node="node-1", **later):
    return PodHistory(name, workload, ready, node, f"ip-{name}", readiness=[(ready, True)], **later)


def leaving(name, deleted=10.1, pre_stop=0.0, **rest):
    return life(name, deleted=deleted, signals={"main": deleted + pre_stop}, **rest)


def called_by(*addresses):
    return Inspection({80}, {Connection(80, each, True) for each in addresses})


def round_of(kind, *lives, node="", ended=10.0):
    record = Record(Drill("id", kind, WEB), 2.0, 30.0, 0.0, node, began=10.0, ended=ended, now=99.0)
    record.lives = {each.name: each for each in lives}
    record.serving = {each.workload for each in lives}
    record.client_address = "client"
    return record


def request(record, start, failure, at="", seen=sightings.CONNECTED, seconds=0.01, **rest):
    port = len(record.requests) + 1
    record.requests.append(
        Request("url", start, start + seconds, start, failure, failure, port=port, **rest)
    )
    if at:  # A proxy's clock is coarse.
        record.traffic.append(Sighting(start - 0.001, seen, f"ip-{at}", f"client:{port}"))


def found(record):
    return [(each.cause, each.workload) for each in findings.of_failures(record)]


pod = partial(
    manifests.pod, uid=lambda name: name, owner=manifests.an_owner("StatefulSet"), ready=True
)
