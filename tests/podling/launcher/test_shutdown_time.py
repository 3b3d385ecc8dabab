"""Pods stop within the time that systemd gives an ordinary user's services."""

import os
import time

import pytest

from podling.launcher import shutdown_time


@pytest.fixture
def systemd(tmp_path, monkeypatch):
    """Stand in for systemctl, as seen by the ExecStop of the user with the ID 1000."""
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("SERVICE_RESULT", "success")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)

    def answer(timeout, state="deactivating", since=0):
        began = int((time.clock_gettime(time.CLOCK_MONOTONIC) - since) * 1e6)
        (tmp_path / "systemctl").write_text(
            '#!/bin/sh\n[ "$3" = user@1000.service ] || exit 1\n'
            f"echo 'TimeoutStopUSec={timeout}'; echo ActiveState={state}\n"
            f"echo ActiveExitTimestampMonotonic={began}\n"
        )
        (tmp_path / "systemctl").chmod(0o755)

    return answer


def test_the_grace_period_ends_before_the_rest_of_the_timeout(systemd):
    systemd("2min 20s", since=20)
    assert 60 < shutdown_time.fitting(None) < 90
    assert shutdown_time.fitting(600) < 90
    assert shutdown_time.fitting(10) == 10


def test_pods_are_not_killed_at_once_even_if_the_time_is_up(systemd):
    systemd("5s", since=6)
    assert (shutdown_time.left(), shutdown_time.fitting(None)) == (0, 1)


@pytest.mark.parametrize(("timeout", "state"), [("5s", "active"), ("infinity", "deactivating")])
def test_nothing_is_limited_unless_systemd_will_kill_the_service(systemd, timeout, state):
    systemd(timeout, state)
    assert shutdown_time.fitting(None) is None


def test_nothing_is_limited_or_advised_without_systemctl(systemd):
    assert (shutdown_time.fitting(30), shutdown_time.advice()) == (30, "")


def test_a_short_timeout_is_named_with_the_line_that_extends_it(systemd):
    systemd("5s", "active")
    assert "only 5s" in (advice := shutdown_time.advice())
    assert "TimeoutStopSec=30min" in advice and "/user@1000.service.d/" in advice
    systemd("30min", "active")
    assert shutdown_time.advice() == ""
