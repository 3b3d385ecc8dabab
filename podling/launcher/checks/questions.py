"""Gets the answers that a diagnosis asks for, through an asynchronous client."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator
from http import HTTPStatus
from itertools import compress
from typing import Final
from urllib.parse import parse_qsl

from podling.cluster.state.cluster_file import HOLLOW_LABEL
from podling.diagnosis.diagnose import diagnose
from podling.diagnosis.facts import ROUNDS, Answer, Facts, Question
from podling.diagnosis.findings import Diagnosis
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import conditions, meta
from podling.kube.objects.errors import ApiError
from podling.launcher.checks.applications import ALL_ANSWERS_SECONDS, ANSWER_SECONDS, AT_ONCE

NODES_MAX: Final = 50
"""The most nodes that are asked whether they are alive."""

Asking = Callable[[Question], Awaitable[Answer]]
Computing = Callable[[Callable[[Facts], Diagnosis], Facts], Awaitable[Diagnosis]]


async def diagnosed(facts: Facts, ask: Asking, compute: Computing) -> Diagnosis:
    """Diagnose until no question is left. `compute` runs the rules, which may take seconds.

    What is still open after `ALL_ANSWERS_SECONDS` ends up as not checked.
    """

    async def take_turns(questions: Iterator[Question]) -> None:
        for each in questions:
            facts.answers[each] = await ask(each)

    for _ in range(ROUNDS - 1):
        diagnosis = await compute(diagnose, facts)
        if not facts.questions:
            return diagnosis
        waiting = iter(sorted(facts.questions))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(ALL_ANSWERS_SECONDS):
                await asyncio.gather(*(take_turns(waiting) for _ in range(AT_ONCE)))
    return await compute(diagnose, facts)


async def answer(client: Client, question: Question) -> Answer:
    path, _, query = question.path.partition("?")
    try:
        # The client would take its own timeout for a dead replica, though a node is silent.
        async with asyncio.timeout(ANSWER_SECONDS):
            response = await client.raw(
                "GET", path, query=dict(parse_qsl(query)), accept=question.accept
            )
    except ApiError as error:
        return Answer(error.code, str(error).encode())
    except TransportError, TimeoutError:
        return Answer(0, b"there was no response")
    return Answer(HTTPStatus.OK, response.body)


def ready_nodes(facts: Facts) -> list[str]:
    """Return the real nodes that count as ready. One that has just died is still among them."""
    real = (each for each in facts.all(kinds.NODE) if HOLLOW_LABEL not in meta.labels(each))
    return [meta.name(each) for each in real if conditions.status_of(each, "Ready") == "True"]


async def silent_nodes(client: Client, facts: Facts) -> list[str]:
    """Return the nodes that fail to respond twice. The API calls them ready for a while yet."""

    async def is_silent(node: str) -> bool:
        found = await answer(client, Question(kinds.NODE.path("", node) + "/proxy/healthz", ""))
        return not 0 < found.status < HTTPStatus.INTERNAL_SERVER_ERROR

    silent = ready_nodes(facts)[:NODES_MAX]
    for _ in range(2):
        silent = [*compress(silent, await asyncio.gather(*map(is_silent, silent)))]
    return silent
