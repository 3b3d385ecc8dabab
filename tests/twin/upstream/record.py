"""Records kube-apiserver's answers to the cases that have none yet.

    export KUBERNETES_PROGRAMS=$(scripts/kubernetes_programs)
    python -m tests.twin.upstream.record [TOPIC]...

To record a topic again, first delete its file in `answers`. Use an idle machine, because the
server gets only a few seconds to put a configuration in force.
"""

import asyncio
import sys
import tempfile
from pathlib import Path

from podling.kube.client import kubeconfig
from podling.kube.kinds import EVENT
from tests.controlplane.apiserver.admission.dynamic.hooks import running_hooks
from tests.twin import sides
from tests.twin.upstream import notation, outcomes
from tests.twin.upstream.player import Player

CONCURRENCY = 40
MUTATING_POLICIES = (
    "--feature-gates=MutatingAdmissionPolicy=true",
    "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
)


class RealServer:
    poll_seconds = 0.5

    def __init__(self, transport, kinds):
        self.transport = transport
        self.kinds = {kind.plural: kind for kind in kinds.values()} | {"events": EVENT}

    async def pass_a_second(self, reconfigured):
        """Give each step its own time. Nothing shows when a new configuration is in force."""
        await asyncio.sleep(4 if reconfigured else 1)


async def record(server, hooks, topic, slots):
    known = outcomes.load(topic)
    cases = {case.id: case for variants in notation.read(topic).values() for case in variants}

    async def answers(case):
        async with slots:
            return known.get(case.id) or await Player(server, hooks, case).play()

    results = await asyncio.gather(*map(answers, cases.values()))
    outcomes.save(topic, dict(zip(cases, results, strict=True)))
    print(f"{topic}: {len(cases)} cases, of which {len(cases.keys() - known)} are new", flush=True)


async def main(topics):
    slots = asyncio.Semaphore(CONCURRENCY)
    with (
        sides.real_cluster(False, *MUTATING_POLICIES) as path,
        tempfile.TemporaryDirectory() as folder,
    ):
        transport = kubeconfig.transport(kubeconfig.load(path), settings=sides.PATIENT)
        try:
            server = RealServer(transport, (await sides.Side.of(transport)).kinds)
            async with running_hooks(Path(folder)) as hooks:
                await asyncio.gather(*(record(server, hooks, topic, slots) for topic in topics))
        finally:
            await transport.close()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:] or notation.TOPICS))
