"""Records kube-apiserver's answers to the boundary cases, in a few minutes.

KUBERNETES_PROGRAMS=$(scripts/kubernetes_programs) python -m tests.twin.api.record
"""

import asyncio
import sys

from podling.kube.objects.meta import Object
from tests import referee
from tests.twin import sides
from tests.twin.api import recording
from tests.twin.api.boundaries import CONCURRENCY, specimens
from tests.twin.api.changes import Change
from tests.twin.api.recording import Case
from tests.twin.api.stages import Stage, stages


async def record() -> None:
    cases: dict[str, list[Case]] = {}
    with sides.real_cluster(controllers=False) as kubeconfig:
        async with sides.connected(kubeconfig) as real:
            version = (await real.must("GET", "/version"))["gitVersion"]
            for name, specimen in specimens().items():
                print(name, flush=True)
                cases[name] = []
                async for stage in stages(real, specimen, is_real=True):
                    cases[name] += await _cases_of(stage)
    recording.save(recording.Recording(version, specimens(), cases))


async def _cases_of(stage: Stage) -> list[Case]:
    turns = asyncio.Semaphore(CONCURRENCY)

    async def ask(change: Change, usual: Object) -> Case:
        async with turns:
            sent = change.applied_to(stage.original)
            answer = recording.lasting(await stage.dry_run(sent), sent)
        return Case.of(stage.mode, stage.specimen, change, answer, usual)

    unchanged = await ask(Change(), {})
    usual = unchanged.answer({}).body
    changed = await asyncio.gather(*(ask(change, usual) for change in await stage.changes()))
    return [unchanged, *changed]


if __name__ == "__main__":
    if not referee.PROGRAMS or sys.argv[1:]:
        sys.exit(__doc__)
    asyncio.run(record())
