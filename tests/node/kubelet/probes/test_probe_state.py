import pytest

from podling.node.kubelet.probes.probe_state import ProbeKind, ProbeState, ProbeTimes


def state(kind: ProbeKind = ProbeKind.READINESS, **probe: int) -> ProbeState:
    return ProbeState(kind, ProbeTimes.of(probe), started_at=100.0)


def test_numbers_are_defaulted_as_documented() -> None:
    assert ProbeTimes.of({}) == ProbeTimes(0, 10, 1, 1, 3)


def test_the_first_question_comes_after_the_initial_delay_then_one_a_period() -> None:
    probe = state(initialDelaySeconds=5, periodSeconds=2)
    assert probe.next_at == 105
    probe.result(True, 105.1)
    assert probe.next_at == 107
    probe.result(True, 120.0)
    assert probe.next_at == 120


def test_readiness_begins_false_and_changes_after_whole_rows() -> None:
    probe = state(successThreshold=2, failureThreshold=3)
    results = [True, False, True, True, False, False, True, False, False, False]
    verdicts = []
    for result in results:
        probe.result(result, 0)
        verdicts.append(probe.succeeding)
    assert verdicts == [False, False, False, True, True, True, True, True, True, False]


def test_only_changes_are_told() -> None:
    probe = state(failureThreshold=1)
    assert [probe.result(result, 0) for result in (False, True, True, False)] == [
        False,
        True,
        False,
        True,
    ]


def test_a_liveness_probe_condemns_for_good() -> None:
    probe = state(ProbeKind.LIVENESS, failureThreshold=2)
    assert probe.succeeding
    assert not probe.result(False, 0)
    assert probe.result(False, 0)
    assert probe.condemned
    assert probe.over
    assert not probe.result(True, 0)
    assert probe.condemned


def test_a_startup_probe_is_over_when_it_succeeded() -> None:
    probe = state(ProbeKind.STARTUP, failureThreshold=30)
    probe.result(False, 0)
    assert not probe.over
    assert probe.result(True, 0)
    assert probe.over


def test_a_new_server_is_asked_again_soon_for_one_period_while_it_refuses_connections() -> None:
    probe, times = state(), [100.0]
    while probe.retries_refusal(times[-1]):
        times.append(probe.next_at)
    assert times[1] == 100.05
    assert 110 <= times[-1] < 111
    assert len(times) < 50


def test_no_other_refusal_is_retried_early() -> None:
    answered, restored = state(), state()
    answered.result(False, 100.0)
    restored.succeeding = True
    for probe in (answered, restored, state(ProbeKind.LIVENESS), state(ProbeKind.STARTUP)):
        assert not probe.retries_refusal(100.0)


@pytest.mark.parametrize("kind", [ProbeKind.STARTUP, ProbeKind.LIVENESS])
def test_a_container_gets_its_delay_and_a_whole_period_for_each_failure(kind: ProbeKind) -> None:
    probe = state(kind, initialDelaySeconds=5, periodSeconds=30, failureThreshold=2)
    while not probe.condemned:
        now = probe.next_at
        probe.result(False, now)
    assert now == 165


def test_a_startup_probe_can_succeed_at_once() -> None:
    probe = state(ProbeKind.STARTUP)
    assert probe.next_at == 100
    assert probe.result(True, 100)


def test_retries_slow_down_by_a_tenth_of_the_wait_and_end_with_the_period() -> None:
    probe = ProbeState(ProbeKind.READINESS, ProbeTimes.of({}), 0)
    assert [probe.retries_refusal(at) for at in (0, 5, 10)] == [True, True, False]
    assert probe.next_at == 5.5


def test_only_the_first_failure_of_an_unready_container_gets_a_second_look() -> None:
    new = state()
    restored = state()
    restored.succeeding = True
    assert not (new.result(False, 100) or restored.result(False, 100))
    assert (new.next_at, restored.next_at) == (101, 110)


def test_postponing_never_shortens_the_initial_delay_and_an_early_failure_changes_nothing() -> None:
    probe = state(ProbeKind.STARTUP, initialDelaySeconds=5, failureThreshold=1)
    probe.postpone(101)
    assert probe.next_at == 105
    assert [probe.result(False, at) for at in (105, 115, 125)] == [False, True, False]
    assert state(ProbeKind.LIVENESS, initialDelaySeconds=5).next_at == 115
