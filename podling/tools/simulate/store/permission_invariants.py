"""Invariants of authentication and permissions.

A write needs permission at the moment it is applied. A read needs permission at some moment since
the request began. An auth change committed before that applies on every member, however late the
member learns of it.
"""

from collections.abc import Sequence
from typing import Any, get_args

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store.errors import PermissionDenied
from podling.tools.simulate.checkers.revision_order import may_be_stale
from podling.tools.simulate.store.committed_history import Committed
from podling.tools.simulate.store.rights import Login, Rights, needs_of
from podling.tools.simulate.traces import Trace


class PermissionInvariants:
    """Checks the permission invariants against each committed command when it is first applied."""

    def __init__(self, trace: Trace) -> None:
        self._trace = trace
        self._states = [Rights()]
        """The users and roles after each auth change, in order."""

    @property
    def changes(self) -> int:
        """The number of auth changes so far."""
        return len(self._states) - 1

    def applied(self, command: Committed) -> None:
        now, request = self._states[-1], command.request
        is_change = isinstance(request, get_args(auth.AuthChange))
        needs = needs_of(request)
        if now.enabled and (is_change or needs is not None):
            who = Login(command.who.user) if command.who is not None else Login("")
            allowed = now.is_root(who.user) if needs is None else now.allows(who, needs)
            if not allowed and not command.refused:
                self._fail("permissions are enforced", who, request, [now])
            if allowed and isinstance(command.result, PermissionDenied):
                self._fail("permitted requests are not denied", who, request, [now])
        if is_change and not command.refused:
            self._trace.note("users", str(request))
            self._states.append(now.changed(request))

    def served(self, who: Login, request: Any, since: int) -> None:
        """Check that `who` was allowed a request that was served. `since` is `changes` at its
        start.
        """
        needs = needs_of(request)
        states = self._states[0 if may_be_stale(request) else since :]
        if needs is not None and not any(state.allows(who, needs) for state in states):
            self._fail("permissions are enforced", who, request, states)

    def denied(self, who: Login, request: Any, since: int) -> None:
        """Check that a request of `who` was not denied although it was allowed the whole time."""
        needs, states = needs_of(request), self._states[since:]
        if needs is None or may_be_stale(request):
            return
        if all(state.allows(who, needs) for state in states):
            self._fail("permitted requests are not denied", who, request, states)

    def logged_in(self, user: str, hashed: bytes, since: int) -> frozenset[int]:
        """Check a successful login, and return the password generations that its token may belong
        to.
        """
        fitting = {
            state.passwords[user].generation
            for state in self._states[since:]
            if user in state.roles_of and state.passwords[user].hashed == hashed
        }
        if not fitting:
            self._trace.fail(
                "logins need the right password",
                f"{user} logged in with the wrong password {hashed!r}",
            )
        return frozenset(fitting)

    def _fail(self, invariant: str, who: Login, request: Any, states: Sequence[Rights]) -> None:
        self._trace.fail(invariant, f"{who} {request} while {', '.join(map(str, states))}")
