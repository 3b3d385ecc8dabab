"""A client that records its operations for the checkers."""

from collections.abc import Awaitable, Callable
from typing import Any

from podling.tools.simulate.checkers.histories import Outcome, Recorder


class RecordingClient:
    """Executes requests and records them in a history.

    A client may run several operations concurrently, because the checkers only look at the times.
    """

    def __init__(
        self,
        name: str,
        recorder: Recorder,
        execute: Callable[[Any], Awaitable[Any]],
        classify: Callable[[Exception], Outcome | None],
    ) -> None:
        """`classify` maps an error of `execute` to FAILED or UNKNOWN.

        It returns None for an error that comes from a mistake in the test and not from the system
        under test. Such an error is raised.
        """
        self.name = name
        self._recorder = recorder
        self._execute = execute
        self._classify = classify

    async def do(self, request: Any) -> Any:
        """Execute and record `request`. Return the response, or None if there was none."""
        number = self._recorder.invoke(self.name, request)
        try:
            response = await self._execute(request)
        except Exception as error:
            outcome = self._classify(error)
            if outcome is None or outcome is Outcome.OK:
                raise
            note = self._recorder.failed if outcome is Outcome.FAILED else self._recorder.unknown
            note(number, str(error) or type(error).__name__)
            return None
        self._recorder.returned(number, response)
        return response
