"""The object of a trial, in one run."""

from collections.abc import Callable

from podling.tools.explore.comparing.baseline import Baseline
from podling.tools.explore.errors import Declined
from podling.tools.explore.observing.fields import Fields, Key
from podling.tools.explore.planning.sample import Sample
from podling.tools.explore.running.run import Run
from podling.tools.explore.trying import complaints
from podling.tools.explore.trying.comparison import Comparison
from podling.tools.explore.trying.user import User


class Subject:
    """The sample and its children in one run. A trial first calls `create` or `prepare`."""

    def __init__(self, run: Run, baseline: Baseline, sample: Sample) -> None:
        self.run = run
        self.baseline = baseline
        self.sample = sample
        self.user = User(run, baseline.usual_complaints(sample.step))
        self.user.patience = run.patience.least
        self.objects = run.journal.snapshot.now
        run.record()

    def prepare(self) -> None:
        """Run the steps before the one that creates the object."""
        Comparison(self.run, self.baseline).pass_steps(range(self.sample.step))
        self.user.commands += self.sample.commands[:-1]
        self.run.journal.begin_step(self.sample.step)

    def create(self) -> dict[Key, Fields]:
        """Run the steps until the object is at rest, and return its children."""
        Comparison(self.run, self.baseline).pass_steps(range(self.sample.step + 1))
        self.user.commands += self.sample.commands
        made = self.children()
        self.run.journal.begin_step(self.sample.step)
        return made

    def children(self) -> dict[Key, Fields]:
        """Return the existing objects that the operator has created since the trial began."""
        keys = (each.key for each in self.run.requests() if each.is_creation)
        return {key: values for key in keys if (values := self.objects.get(key)) is not None}

    def masked_key(self, key: Key) -> Key:
        return self.baseline.names.masking(self.run.journal.snapshot).key(key)

    def settle(self, is_wrong: Callable[[], object] = bool) -> None:
        """Wait, and judge the operator's refused requests. Raises Stuck and Declined."""
        self.user.wait(is_wrong)
        if refusal := complaints.check_refusals(self.run, self.user.usual, is_done=not is_wrong()):
            raise Declined(refusal)

    def remark(self, title: str, item: object) -> None:
        self.run.remarks.append((title, str(item)))
