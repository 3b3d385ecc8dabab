"""A probe that fails while its own pod is paused is repeated after the pause."""

import asyncio
import contextlib
import time

import pytest

from podling.node.pause_record import PauseRecord


@pytest.fixture
def record(tmp_path):
    return PauseRecord(tmp_path / "pause")


@contextlib.contextmanager
def paused(record, pod):
    with record.held(), record.announced([pod]):
        yield


async def test_a_failure_during_a_pause_is_tried_again_after_it(record):
    seen = []
    with contextlib.ExitStack() as pause:

        async def attempt():
            if not seen:
                pause.enter_context(paused(record, "db"))
                pause.callback(seen.append, "resumed")
                asyncio.get_running_loop().call_soon(pause.close)
            seen.append("asked")
            return "resumed" in seen

        assert await record.undisturbed("db", attempt, bool)
    assert seen == ["asked", "resumed", "asked"]


@pytest.mark.parametrize(("pod", "expected"), [("web", 1), ("db", 2)])
async def test_short_pauses_excuse_one_failure_of_their_own_pod_and_none_of_another(
    record, pod, expected
):
    attempts = 0

    async def hang():
        nonlocal attempts
        attempts += 1
        began = time.clock_gettime(time.CLOCK_MONOTONIC)
        with paused(record, "db"):
            pass
        pause = time.clock_gettime(time.CLOCK_MONOTONIC) - began
        while time.clock_gettime(time.CLOCK_MONOTONIC) < began + 3 * pause:
            pass
        return attempts > 5

    assert not await record.undisturbed(pod, hang, bool)
    assert attempts == expected


async def test_a_later_failure_is_excused_if_a_pause_took_most_of_the_attempt(record):
    answers = [False, False, True]

    async def attempt():
        with paused(record, "db"):
            await asyncio.sleep(0.3 * (len(answers) == 2))  # The probe's timeout.
        return answers.pop(0)

    assert await record.undisturbed("db", attempt, bool)


async def test_a_pause_whose_process_was_killed_excuses_nothing(record):
    answers = [False, True]

    async def attempt():
        return answers.pop(0)

    with record.announced(["db"]):  # The lock has ended with the process.
        assert not await record.undisturbed("db", attempt, bool)
