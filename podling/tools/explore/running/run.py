"""One run of a scenario: a fork of the cluster, with an operator of its own."""

import contextlib
import enum
import tempfile
import threading
from collections.abc import Callable, Sequence
from typing import Self
from urllib.parse import urlencode

from podling.kube import kinds
from podling.kube.objects import errors
from podling.tools.explore.errors import Inconclusive, Interrupted, Looping, Skipped, Stuck
from podling.tools.explore.observing.ignoring import Ignored
from podling.tools.explore.observing.journal import Journal, Request
from podling.tools.explore.observing.states import Masking
from podling.tools.explore.planning.patience import TAKEOVER_MAX, Patience
from podling.tools.explore.running import actions
from podling.tools.explore.running.actions import Action
from podling.tools.explore.running.companions import Companions
from podling.tools.explore.running.cpu_times import CpuTimes
from podling.tools.explore.running.pace import BUSY_WEIGHT, Pace, Rest, Work
from podling.tools.explore.running.supervised import OperatorState, SupervisedOperator
from podling.tools.explore.scenario import Scenario
from podling.tools.harness.handle import ClusterHandle
from podling.tools.harness.operators import Operator
from podling.tools.judging import commands, known_secrets
from podling.tools.ui.export_of_test import Recording

CHANGES_MAX = 20_000
RECREATIONS_MAX = 20
"""Detects a loop of recreations, whose new pods and addresses would otherwise count as progress."""
SHOWN_LINES = 20


class StepState(enum.Enum):
    RUNNING = enum.auto()
    AWAITING_OPERATOR = enum.auto()
    """The step failed while the operator was down, and is retried when it is back."""
    ENDED = enum.auto()


class Run:
    """Runs steps, and monitors the operator and the step's command during each wait.

    Step 0 is the operator's first start. A step is done when its state is ENDED and the operator is
    not coming up. After a fault, a step that fails gets a second attempt. Every wait raises Stuck
    if the run cannot go on, Skipped if that is not the operator's fault, and Interrupted once
    `stop` is set.
    """

    def __init__(
        self, parent: ClusterHandle, scenario: Scenario, patience: Patience, stop: threading.Event
    ) -> None:
        self.scenario = scenario
        self.parent = parent
        self.patience = patience
        self.step = 0
        self.step_state = StepState.ENDED
        self.is_computing = True
        """Whether the latest poll found a runnable process or a new write."""
        self.pace = Pace()
        self.step_seconds = 0.0
        self.seconds_max = scenario.timeout + 2 * scenario.settle
        """How long a step and the wait for rest may take together."""
        self.has_fault = False
        """Once there was a fault, an operator that exits is restarted, as its pod would be."""
        self.usual_seconds: Sequence[float] = ()
        """How long the command of each step takes without faults, if that is known."""
        self.failure: Stuck | None = None
        """The step's failure after a fault. It may only have timed out before the recovery."""
        self.remarks: list[tuple[str, str]] = []
        """Behavior that may be intended, as pairs of a title and an object or field."""
        self._changes_at_failure = 0
        self._stop = stop
        self._action: Action | None = None
        self._attempts = 0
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
            self.supervised = SupervisedOperator(self.operator, patience, self.cluster.api)
            self._companions = Companions(self.cluster, scenario, self.operator)
            stack.callback(self._companions.kill)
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
        return self.redacted_tail(commands.read_log_end(self.operator.log_file), lines)

    @property
    def is_step_done(self) -> bool:
        return self.step_state is StepState.ENDED and not self.supervised.is_coming_up

    def requests(self) -> list[Request]:
        """Return the operator's writes in this step, since `record` was called."""
        return self.journal.requests_of(self.operator.username)

    def record(self) -> Recording:
        """From now on, have the cluster record who writes. That costs a little for each write."""
        if self._recording is None:
            self._recording = Recording(self.cluster.api, self.cluster.kubeconfig)
            self._cleanup.callback(self._recording.close)
        return self._recording

    def begin(self, step: int) -> None:
        """Begin a step, and do not wait for it."""
        self.step = step
        self.pace = Pace()
        self.failure = None
        self._attempts = 0
        self.journal.begin_step(step)
        if step:
            self._begin_action()
            return
        self._companions.start()
        while not self._companions.are_listening():
            if self.pace.elapsed > self.scenario.timeout:
                raise Skipped("a program beside the operator does not listen on its port")
            self._poll()
        self.restart()

    def retry_failed_step(self) -> bool:
        """Begin the step again if it has failed, and the operator has made progress since."""
        if not self.failure or self._attempts > 1 or self.pace.changes == self._changes_at_failure:
            return False
        self.pace.elapsed = 0
        self.pace.reset_idle()
        self._begin_action()
        return True

    def crash(self) -> None:
        self.supervised.crash()

    def restart(self) -> None:
        if self.has_fault:
            self.seconds_max += TAKEOVER_MAX
        for key in self.journal.locks:
            with contextlib.suppress(errors.NotFound):
                self.cluster.api.request("DELETE", kinds.CONFIG_MAP.path(key.namespace, key.name))
        self.supervised.start()
        self.pace.reset_idle()

    def is_resting(self, seconds: float) -> bool:
        """Return whether the step is done, and the operator has shown no work for `seconds`."""
        rest = self.pace.rest
        return self.is_step_done and rest.quiet + rest.spun * self.patience.spins >= seconds

    def has_settled(self) -> bool:
        """Return whether the operator seems done, for runs without an expected state.

        This requires twice the settle time, so that a pause of exactly that length is not mistaken
        for the end. An operator that has computed for ten times as long is taken to spin.
        """
        rest = self.pace.rest
        return self.is_step_done and rest.quiet + rest.spun >= 2 * self.scenario.settle

    def wait(self, is_over: Callable[[], object]) -> None:
        while not is_over():
            self._poll()
            self._check_limits()
            self._check_rest()

    def timeout_error(self) -> Stuck:
        """Return the error for a step or an operator start that has timed out."""
        if self._action:
            return Stuck("the step does not end", self.redacted_tail(self._action.output()))
        wanted = "lists or watches anything"
        wanted += " after the fault" if self.has_fault else " (does it read $KUBECONFIG?)"
        if self.scenario.webhook_port:
            wanted += ", or never opens its webhook port"
        return Stuck(f"the operator never {wanted}")

    def redacted_tail(self, output: str, lines: int = SHOWN_LINES) -> str:
        """Return the last lines of a text, without the values of Secrets."""
        self._learn_secrets()
        return "\n".join(self.scenario.secrecy.output(output).splitlines()[-lines:])

    def _learn_secrets(self) -> None:
        secrecy = self.scenario.secrecy
        secrecy.add(known_secrets.sent_values(self.cluster.api))
        # Differences contain masked values, so the masked form of each Secret is redacted too.
        mask = Masking(self.journal.snapshot.aliases).text
        secrecy.add(mask(each.decode(errors="replace")).encode() for each in secrecy.values)

    def _begin_action(self) -> None:
        step = self.scenario.steps[self.step - 1]
        self._action = actions.begin(step, self.cluster, self.scenario.cwd)
        self._attempts += 1
        self.step_state = StepState.RUNNING

    def _end_action(self) -> None:
        if self._action:
            self._action.kill()
            self._action = None

    def _poll(self) -> None:
        times = CpuTimes([self.cluster.pid, *self.operator.pids()])
        if self._stop.wait(self.pace.interval):
            raise Interrupted
        ran, waited = times.shares()
        for each in self._companions.programs:
            if each.status is not None:
                log = self.redacted_tail(commands.read_log_end(each.log_file), 3)
                raise Skipped(f"a program beside the operator exits with {each.status}: {log}")
        programs: list[Operator | Action | None] = [
            self.operator,
            self._action,
            *self._companions.programs,
        ]
        is_busy = any(each.is_busy() for each in programs if each is not None)
        query = urlencode({"user": self.operator.username})
        requests = set(self.cluster.api.control("POST", f"rbac/recent?{query}")["requests"])
        if not self.is_step_done:
            self.pace.rest = Rest()  # Any pause so far may have been the step's own.
        # Check the processes before the journal, so that it has all writes of one that has ended.
        has_new_state = self.supervised.check(self.pace.interval, may_exit=self.has_fault)
        has_ended = self._check_action()
        changes, is_progress = self.journal.poll()
        self.pace.advance(
            changes, is_progress=is_progress, work=Work(is_busy, requests, ran, waited)
        )
        self.is_computing = is_busy or changes > 0
        if self.supervised.state is OperatorState.SCANNING:
            self.pace.elapsed = 0  # That state has a time limit of its own.
        if has_new_state or has_ended:
            self.pace.reset_idle()

    def _check_action(self) -> bool:
        """Return whether the step's command has just ended."""
        is_up = self.supervised.state is OperatorState.UP
        is_back = is_up and self.pace.idle >= self.scenario.settle
        if self.step_state is StepState.AWAITING_OPERATOR and is_back:
            self._begin_action()
        if self._action is None or (status := self._action.status) is None:
            return False
        earlier = self.failure
        self.failure = (
            Stuck("the step fails", self.redacted_tail(self._action.output())) if status else None
        )
        self.step_seconds = self.pace.elapsed
        self.step_state = StepState.ENDED
        self._end_action()
        if not self.failure:
            return True
        if not self.has_fault:
            raise self.failure
        if self._attempts > 1 and str(earlier) != str(self.failure):
            raise Skipped(
                "the step fails before the operator has recovered, and cannot be repeated"
            )
        self._changes_at_failure = self.pace.changes
        if self._attempts == 1 and ("webhook" in self.failure.details or not is_up):
            self.step_state = StepState.AWAITING_OPERATOR
        return True

    def _check_limits(self) -> None:
        pace = self.pace
        is_late = pace.elapsed > self.seconds_max
        if is_late and not self.is_step_done:
            raise self.timeout_error()
        is_hot = (
            pace.is_hot(self.scenario.timeout / 4) or self.journal.recreations > RECREATIONS_MAX
        )
        if is_hot or pace.changes > CHANGES_MAX or (is_late and not pace.idle):
            self._learn_secrets()
            busiest = self.scenario.secrecy.hide(self.journal.describe_busiest())
            if self._changes_without_operator():
                raise Skipped(f"the cluster keeps changing even without the operator: {busiest[0]}")
            origins = {("loops", each.split()[0]) for each in busiest[:1]}
            raise Looping("the cluster never comes to rest", "\n".join(busiest), origins)

    def _check_rest(self) -> None:
        """Raise Inconclusive if the operator neither writes nor comes to rest."""
        rest = self.pace.rest
        if self.has_settled() and self.is_resting(self.patience.rest):
            rest.awaited = 0.0
        elif rest.awaited > self.scenario.timeout + 2 * self.scenario.settle / BUSY_WEIGHT:
            raise Inconclusive(
                "the operator was still working, or waiting for a CPU, when the timeout had passed"
            )

    def _changes_without_operator(self) -> bool:
        """Kill the operator, and return whether the cluster keeps changing without it."""
        self.crash()
        rest = max(self.scenario.settle, 1.5 * self.pace.longest_pause)
        end = self.pace.elapsed + 3 * rest
        while self.pace.idle < rest and self.pace.elapsed < end:
            self._poll()
        return self.pace.idle < rest
