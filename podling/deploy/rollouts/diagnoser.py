"""Diagnoses why a project's services fail, through the API and with the client's own rights."""

import asyncio
from collections.abc import Mapping, Sequence

from podling.deploy import own_objects
from podling.deploy.target import Target
from podling.diagnosis.diagnose import diagnose
from podling.diagnosis.facts import LISTED, ROUNDS, Answer, Facts, Question
from podling.diagnosis.findings import Finding
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.kinds import Kind
from podling.kube.objects import pod_state
from podling.kube.objects.errors import ApiError, Forbidden
from podling.kube.objects.meta import Object
from podling.launcher.checks.questions import answer


class Diagnoser:
    def __init__(self, client: Client, project: str, target: Target) -> None:
        self._client = client
        self._project = project
        self._target = target
        self._forbidden: set[Kind] = set()

    async def findings(self) -> Sequence[Finding]:
        """Return the problems that the diagnosis finds, or none if the cluster does not answer."""
        try:
            objects = {kind: await self._listed(kind, fields) for kind, fields in LISTED.items()}
        except ApiError, TransportError:
            return ()
        if self._forbidden:  # An unscheduled pod cannot be diagnosed without reading nodes.
            objects[kinds.POD] = [*filter(pod_state.node_name, objects[kinds.POD])]
        facts = Facts(objects, self._target.now(), self._target.machines())
        for _ in range(ROUNDS):
            diagnosis = diagnose(facts)
            if not facts.questions:
                break
            facts.answers |= await self._answers(sorted(facts.questions))
        found = self._target.aimed(diagnosis.without_excuses()).findings
        return [
            it for it in found if not self._forbidden or it.subject.kind in own_objects.WORKLOADS
        ]

    async def _listed(self, kind: Kind, fields: str) -> Sequence[Object]:
        """List the objects of a kind in all namespaces, or only the project's if that is forbidden.

        Objects of other namespaces can explain a failed call or a full node.
        """
        if kind not in self._forbidden:
            try:
                return (await self._client.list(kind, field_selector=fields)).items
            except Forbidden:
                self._forbidden.add(kind)
        if not kind.namespaced:
            return ()
        return (await self._client.list(kind, self._project, field_selector=fields)).items

    async def _answers(self, questions: Sequence[Question]) -> Mapping[Question, Answer]:
        answers = await asyncio.gather(*(answer(self._client, each) for each in questions))
        return dict(zip(questions, answers, strict=True))
