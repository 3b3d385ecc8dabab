"""Proposals take up room for as long as somebody waits for them."""

import asyncio

import pytest

from podling.controlplane.replica.errors import TooManyProposals
from podling.controlplane.replica.proposals import Proposals


@pytest.mark.parametrize("stage", ["queued", "submitted", "refused"])
async def test_an_abandoned_proposal_frees_its_bytes_and_is_not_proposed_again(stage):
    proposals = Proposals(1, max_count=9, max_bytes=10, max_command_bytes=5)
    abandoned, kept = (proposals.add(bytes(5), asyncio.Future(), 10) for _ in range(2))
    if stage != "queued":
        proposals.submitted(proposals.take(1), 1, 7)
    if stage == "refused":
        proposals.refused(7)
    with pytest.raises(TooManyProposals):
        proposals.add(b"x", asyncio.Future(), 10)
    proposals.forget(abandoned)
    proposals.entered_term(2)
    later = proposals.add(bytes(5), asyncio.Future(), 10)
    assert proposals.take(10_000) == [kept, later]


@pytest.mark.parametrize(("refused", "queued"), [(7, 0), (8, 1)])
async def test_a_late_refusal_of_a_former_leader_does_not_propose_twice(refused, queued):
    proposals = Proposals(1, max_count=9, max_bytes=10, max_command_bytes=5)
    proposals.add(b"x", asyncio.Future(), 10)
    for term, request in (1, 7), (2, 8):
        proposals.submitted(proposals.take(1), term, request)
        proposals.entered_term(2)
    proposals.refused(refused)
    assert proposals.queued == queued
