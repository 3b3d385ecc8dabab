"""A machine without a replica has its certificates signed by another."""

import json
from dataclasses import replace

from podling.cluster.identity import certificates, credentials
from podling.cluster.machines import roster
from podling.cluster.state.cluster_file import AGENT
from podling.operate.agent.lifecycle import Lifecycle
from podling.operate.agent.replica_monitor import ReplicaMonitor
from podling.operate.machines import agent_client
from podling.tools.simulate.api_server import report_death
from tests.podling.cluster.served import in_turn, machines
from tests.waiting import until


async def test_a_clock_that_is_ahead_causes_a_renewal_but_no_restart(served, caplog):
    served.join()
    layout = served.layout
    own, *signers = replace(machines()[0], role="node"), *machines()[1:]
    roster.save(roster.Roster(7, (own, *signers)), layout)
    renewed = layout.certificate(AGENT).read_text() + "\n"
    answer = in_turn((503, {"message": "busy"}), (200, {f"{AGENT}.crt": renewed}))
    for signer in signers:
        served.agent(signer).answers["POST /v1/certificates"] = answer
    _, expires = certificates.validity(layout.certificate(AGENT))
    now = expires - 0.29 * credentials.MACHINE_LIFETIME.total_seconds()
    async with agent_client.session(layout, AGENT) as session:
        monitor = ReplicaMonitor(layout, own.uid, session, report_death)
        monitor.serving = set(signers)
        lifecycle = Lifecycle(layout, served.cluster, session, monitor, lambda: now, report_death)
        await lifecycle.start()
        await until(lambda: "clock is ahead" in caplog.text, "the new certificate is judged")
        await lifecycle.stop()
    assert layout.certificate(AGENT).read_text() == renewed
    assert set(json.loads(served.servers["b"].requests[0].body)) == {AGENT, "node-a", "admin"}
