"""Records kube-apiserver's answers to the boundary cases, in a few minutes.

KUBERNETES_PROGRAMS=$(scripts/kubernetes_programs) python -m tests.twin.api.record
"""

import asyncio
import sys

from podling.kube.objects.meta import Object
from tests import referee
from tests.twin import sides
from tests.twin.api import recording, texts
from tests.twin.api.boundaries import CONCURRENCY, specimens
from tests.twin.api.changes import Change
from tests.twin.api.recording import Case
from tests.twin.api.stages import Stage, stages


async def record() -> None:
    cases: dict[str, list[Case]] = {}
    for gates in ("", recording.GATES):
        with sides.real_cluster(False, f"--feature-gates={gates}") as kubeconfig:
            async with sides.connected(kubeconfig) as real:
                version = (await real.must("GET", "/version"))["gitVersion"]
                for name, specimen in specimens().items():
                    if recording.gates_of(specimen) == gates:
                        print(name, flush=True)
                        cases[name] = await _cases_of(real, specimen)
    recording.save(recording.Recording(version, specimens(), cases))


async def _cases_of(real: sides.Side, specimen: Object) -> list[Case]:
    cases = []
    async for stage in stages(real, specimen, is_real=True):
        changes = await stage.changes()
        unchanged = await _ask(stage, Change(), {}, [])
        usual = unchanged.answer({}).body
        cases.append(unchanged)
        for start in range(0, len(changes), CONCURRENCY):
            batch = changes[start : start + CONCURRENCY]
            asking = (_ask(stage, change, usual, unchanged.cells) for change in batch)
            cases += await asyncio.gather(*asking)
    return cases


async def _ask(stage: Stage, change: Change, usual: Object, usual_row: list[str]) -> Case:
    sent = change.applied_to(stage.original)
    answer = recording.lasting(await stage.dry_run(sent), sent)
    effects = list(recording.effects(usual, answer.body, [])) if answer.status < 300 else []
    row = await stage.row(sent) if effects else []
    return Case(
        stage.mode,
        stage.specimen,
        *change,
        status=answer.status,
        blamed=sorted(answer.blamed),
        texts=texts.of_answer(answer),
        effects=effects,
        cells=[cell for cell in row if cell not in usual_row],
    )


if __name__ == "__main__":
    if not referee.PROGRAMS or sys.argv[1:]:
        sys.exit(__doc__)
    asyncio.run(record())
