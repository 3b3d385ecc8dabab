"""Porcupine, a checker of linearizability that was written elsewhere, judges the store's history.

Each key is a register with a revision. A request for several keys counts as one operation on each,
so its atomicity is left to the checks of `Rig`.
"""

import json
import random
import subprocess

import pytest

from podling.controlplane.store.requests import (
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    TxnRequest,
)
from podling.tools.simulate.checkers.histories import Outcome
from tests.e2e.go_programs import go_program
from tests.faults.members import Members
from tests.faults.namespaces import Networks, why_not
from tests.faults.rig import Rig
from tests.faults.workload import KEYS

pytestmark = [
    pytest.mark.foreign("porcupine"),
    pytest.mark.timeout(1200),
    pytest.mark.skipif(bool(why_not()), reason=why_not() or "networks can be made"),
]

FAULTS = ("kill", "pause", "cut", "kill-all")
ABSENT = {"Value": "", "Revision": 0}


def register(kvs, key):
    found = (kv for kv in kvs if kv is not None and kv.key == key)
    return next(({"Value": kv.value.decode(), "Revision": kv.mod_revision} for kv in found), ABSENT)


def effects(request, response):
    """Yield each key that a request has read or written, with the fields of `operation` in Go."""
    match request:
        case RangeRequest(limit=0, revision=0, count_only=False, serializable=False) if response:
            for key in KEYS if request.range_end else [request.key]:
                yield key, {"Saw": register(response.kvs, key)}
        case PutRequest(key=key):
            wrote = {"Value": request.value.decode(), "Revision": response and response.revision}
            saw = register([response.prev_kv], key) if response and request.prev_kv else None
            yield key, {"Wrote": wrote, "Saw": saw}
        case DeleteRangeRequest(key=key):
            yield key, {"Wrote": ABSENT, "Saw": response and register(response.prev_kvs, key)}
        case TxnRequest(compare=[compare]) if response and not response.succeeded:
            saw = register(response.responses[0].kvs, compare.key)
            yield compare.key, {"Expects": compare.operand, "Saw": saw}
        case TxnRequest():
            expects = request.compare[0].operand if request.compare else None
            for put in (each for each in request.success if isinstance(each, PutRequest)):
                wrote = {"Value": put.value.decode(), "Revision": response and response.revision}
                yield put.key, {"Expects": expects, "Wrote": wrote}


def operations(history):
    """Translate a history. A write without a response counts only if a client saw its value."""
    found = [
        {
            "Key": key.decode(),
            "Call": round(each.invoked * 1e9),
            "Return": round(each.returned * 1e9) if each.outcome is Outcome.OK else None,
            **fields,
        }
        for each in history
        if each.outcome is not Outcome.FAILED
        for key, fields in effects(each.request, each.response)
        if key in KEYS
    ]
    seen = {(op["Key"], op["Saw"]["Value"]): op["Saw"] for op in found if op.get("Saw")}
    for op in found:
        if op.get("Wrote", ABSENT)["Revision"] is None:
            op["Wrote"] = seen.get((op["Key"], op["Wrote"]["Value"]))
            if op["Wrote"] is None:
                continue
        yield op


def verdict(history):
    done = subprocess.run(
        [go_program("porcupine")],
        input=json.dumps(history).encode(),
        capture_output=True,
        check=True,
    )
    return done.stdout.decode().strip()


def falsified(history):
    """Yield copies of a history, each with the trace of one bug. They differ early in it, because
    Porcupine has to try every order of all that came before.
    """
    own = [op for op in history if op["Key"] == "k/0" and op["Return"]]
    writes = [op for op in own if op.get("Wrote", ABSENT) != ABSENT]
    old = writes[0]
    new = next(op for op in writes if op["Call"] > old["Return"])
    read = next(op for op in own if "Wrote" not in op and op["Call"] > new["Return"])
    later = next(op for op in writes if op["Call"] > read["Return"])
    lies = {
        "a stale read": old["Wrote"],
        "a read of the future": later["Wrote"],
        "a value that nobody wrote": new["Wrote"] | {"Value": "invented"},
    }
    for bug, saw in lies.items():
        yield bug, [op | {"Saw": saw} if op is read else op for op in history]
    twice = new | {"Expects": old["Wrote"]["Revision"]}
    rival = twice | {"Wrote": later["Wrote"]}
    yield "two swaps of one revision", [twice if op is new else op for op in history] + [rival]


async def inject(fault, rig, networks, rng):
    members = rig.members
    victim = await rig.leader() if rng.random() < 0.7 else rng.choice(members.all)
    number = members.all.index(victim)
    if fault == "kill-all":
        for member in members:
            member.kill()
    elif fault == "cut":
        networks.cut([number], [each for each in range(3) if each != number])
    else:
        getattr(victim, fault)()
    if fault != "kill-all":
        await rig.ready(*(each for each in members if each is not victim))
        await rig.progress(100)
    networks.heal()
    for member in members:
        if member.paused:
            member.resume()
        if not member.running:
            member.start()
    await rig.ready()


@pytest.mark.parametrize("seed", range(5))
async def test_the_history_is_linearizable_and_a_falsified_one_is_not(folder, seed):
    rng = random.Random(seed)
    with Networks(3) as networks, Members(folder, networks.places) as members:
        async with Rig(members, seed) as rig:
            await rig.progress(500)
            for fault in rng.sample(FAULTS, len(FAULTS)):
                await inject(fault, rig, networks, rng)
                await rig.progress(200)
            recorder = rig.workload.recorder

    history = list(operations(recorder.history()))
    unanswered = sum(op["Return"] is None for op in history)
    print(f"{len(history)} operations on keys, {unanswered} without a response")  # noqa: T201
    assert len(history) > 1000
    assert verdict(history) == "Ok"
    for bug, lie in falsified(history):
        assert verdict(lie) == "Illegal", bug
