"""One run of a scenario: a fork of the cluster, with an operator of its own."""

import contextlib
import tempfile
import threading
from collections.abc import Callable, Sequence
from typing import Self

from podling.explore import actions
from podling.explore.actions import Action
from podling.explore.errors import Exited, Interrupted, Restless, Skipped, Stuck
from podling.explore.ignoring import Ignored
from podling.explore.journal import Journal
from podling.explore.pace import Pace
from podling.explore.scenario import Scenario
from podling.explore.states import Masking
from podling.judging import commands, known_secrets
from podling.testing.handle import ClusterHandle
from podling.testing.operators import Operator
from podling.ui.export_of_test import Recording

CHANGES_MAX = 20_000
RESTARTS_MAX = 3
SHOWN_LINES = 20


class Run:
    """Carries out steps, and waits while it looks after the operator and the step.

    The operator is down, starting or up. Step 0 is its first start. A step is done when its
    command has ended and the operator is not starting. Every wait raises Stuck if the run
    cannot go on, and Interrupted once `stop` is set.
    """

    def __init__(self, parent: ClusterHandle, scenario: Scenario, stop: threading.Event) -> None:
        self.scenario = scenario
        self.step = 0
        self.pace = Pace()
        self.step_seconds = 0.0
        self.seconds_max = scenario.timeout + scenario.settle
        """How long a step and the wait for rest may take together."""
        self.has_fault = False
        """Once there was a fault, an operator that exits is restarted, as its pod would be."""
        self.restarts = 0
        self.usual_seconds: Sequence[float] = ()
        """How long the command of each step takes without faults, if that is known."""
        self.failure: Stuck | None = None
        """How the step has failed after a fault. It may only have been too impatient."""
        self._changes_at_failure = 0
        self._stop = stop
        self._action: Action | None = None
        self._is_down = True
        self._is_starting = False
        self._is_repeated = False
        self._is_repeat_due = False
        self._recording: Recording | None = None
        with contextlib.ExitStack() as stack:
            self.cluster = stack.enter_context(parent.fork())
            # An operator that is killed cannot remove its temporary files, such as copies of keys.
            files = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
            self.operator = Operator(
                self.cluster,
                scenario.operator,
                service_account=scenario.service_account,
                webhook_port=scenario.webhook_port,
                env={"TMPDIR": files, **scenario.env},
                cwd=scenario.cwd,
            )
            stack.callback(self.operator.kill)
            stack.callback(self._end_action)
            self.journal = Journal(self.cluster.api, parent.api, Ignored(scenario.ignore))
            self._cleanup = stack.pop_all()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self._cleanup:
            self._learn_secrets()

    def log(self, lines: int = SHOWN_LINES) -> str:
        """Return the last lines of the operator's log, without the values of Secrets."""
        return self._shown(commands.ending(self.operator.log_file), lines)

    @property
    def is_step_running(self) -> bool:
        return self._action is not None

    @property
    def is_step_done(self) -> bool:
        return not (self._action or self._is_starting or self._is_repeat_due)

    def record(self) -> Recording:
        """From now on, have the cluster record who writes. That costs a little for each write."""
        if self._recording is None:
            self._recording = Recording(self.cluster.api, self.cluster.kubeconfig)
            self._cleanup.callback(self._recording.close)
        return self._recording

    def begin(self, step: int) -> None:
        """Begin a step, and do not wait for it."""
        self.step, self.pace = step, Pace()
        self.failure, self._is_repeated = None, False
        self.journal.begin_step()
        if step:
            self._begin_action()
        else:
            self.restart()

    def repeat_failed_step(self) -> bool:
        """Begin the step again if it has failed, and the operator has made progress since."""
        if not self.failure or self._is_repeated or self.pace.changes == self._changes_at_failure:
            return False
        self._is_repeated, self.pace.elapsed = True, 0
        self.pace.begin_again()
        self._begin_action()
        return True

    def crash(self) -> None:
        self.operator.kill()
        self._is_down, self._is_starting = True, False

    def restart(self) -> None:
        self.operator.release_leases()
        self.operator.spawn()
        self._is_down, self._is_starting = False, True
        self.pace.begin_again()

    def is_resting(self, seconds: float) -> bool:
        return self.is_step_done and self.pace.idle >= seconds

    def wait(self, is_over: Callable[[], object]) -> None:
        while not is_over():
            if self._stop.wait(self.pace.interval):
                raise Interrupted
            is_busy = self.operator.is_busy() or bool(self._action and self._action.is_busy())
            # This order makes the poll see all that a step or a start has done once it is over.
            has_ended = self._check_operator() | self._check_action()
            changes, is_progress = self.journal.poll()
            self.pace.advance(changes, is_progress=is_progress, is_busy=is_busy)
            if has_ended:
                self.pace.begin_again()
            self._check_limits()

    def hanging(self) -> Stuck:
        """Return the error for a step that has had enough time."""
        if self._action:
            return Stuck("the step does not end", self._shown(self._action.output()))
        wanted = "lists or watches anything (does it read $KUBECONFIG?)"
        wanted += ", or never opens its webhook port" * bool(self.scenario.webhook_port)
        return Stuck(f"the operator never {wanted}")

    def _shown(self, output: str, lines: int = SHOWN_LINES) -> str:
        self._learn_secrets()
        return "\n".join(self.scenario.secrecy.output(output).splitlines()[-lines:])

    def _learn_secrets(self) -> None:
        secrecy = self.scenario.secrecy
        secrecy.add(known_secrets.sent(self.cluster.api))
        # In a difference, a UID, a time or an address within a value is masked.
        mask = Masking(self.journal.snapshot.aliases).text
        secrecy.add(mask(each.decode(errors="replace")).encode() for each in secrecy.values)

    def _begin_action(self) -> None:
        step = self.scenario.steps[self.step - 1]
        self._action = actions.begin(step, self.cluster, self.scenario.cwd)

    def _end_action(self) -> None:
        if self._action:
            self._action.kill()
            self._action = None

    def _check_operator(self) -> bool:
        """Return whether the operator has just finished starting."""
        if not self._is_down and (status := self.operator.status) is not None:
            self.restarts += 1
            if not self.has_fault or self.restarts > RESTARTS_MAX:
                again = " again and again" * self.has_fault
                raise Exited(f"the operator exits{again} with status {status}")
            self.crash()
            self.restart()
        was_starting = self._is_starting
        self._is_starting = was_starting and not self.operator.has_started()
        return was_starting and not self._is_starting

    def _check_action(self) -> bool:
        """Return whether the step's command has just ended."""
        is_up = not (self._is_down or self._is_starting)
        if self._is_repeat_due and is_up and self.pace.idle >= self.scenario.settle:
            self._is_repeat_due = False
            self._begin_action()
        if self._action is None or (status := self._action.status) is None:
            return False
        output = self._shown(self._action.output()) if status else ""
        self.step_seconds = self.pace.elapsed
        self._end_action()
        earlier, self.failure = self.failure, Stuck("the step fails", output) if status else None
        if not self.failure:
            return True
        if not self.has_fault:
            raise self.failure
        if self._is_repeated and str(earlier) != str(self.failure):
            raise Skipped(
                "the step fails before the operator has recovered, and cannot be repeated"
            )
        self._changes_at_failure = self.pace.changes
        if not self._is_repeated and ("webhook" in output or not is_up):
            # A user would try again once the operator is back.
            self._is_repeated = self._is_repeat_due = True
        return True

    def _check_limits(self) -> None:
        pace = self.pace
        is_late = pace.elapsed > self.seconds_max
        if is_late and not self.is_step_done:
            raise self.hanging()
        is_hot = pace.is_hot(self.scenario.timeout / 4)
        if is_hot or pace.changes > CHANGES_MAX or (is_late and not pace.idle):
            busiest = self.journal.busiest()
            details = [
                f"{key} changed {count} times{': ' * bool(paths)}{', '.join(paths)}"
                for key, (count, paths) in busiest.items()
            ]
            self._learn_secrets()
            shown = self.scenario.secrecy.hide(details)
            raise Restless("the cluster never comes to rest", "\n".join(shown))
