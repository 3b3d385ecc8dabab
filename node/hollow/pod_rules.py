"""The rules by which tests decide what the containers of simulated pods do. Pure."""

import itertools
from fnmatch import fnmatchcase
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from podling.kube.objects import label_selectors, meta, pod_resources
from podling.kube.objects.meta import Object

RULES_MAX: Final = 1000
Pattern = Annotated[str, Meta(max_length=253)]


class PodRule(Struct, frozen=True, forbid_unknown_fields=True, rename="camel"):
    """An outcome for the pods that match all the other fields, now or later."""

    outcome: Literal["run", "unready", "finish", "fail", "answer"]
    name: Pattern = "*"
    """A pod name, which may have the wildcards `*` and `?`."""
    namespace: Pattern = ""
    selector: Annotated[str, Meta(max_length=4096)] = ""
    """A label selector, such as `app=web`."""
    container: Pattern = ""
    """A container or init container (default: all of `spec.containers`)."""
    exit_code: Annotated[int, Meta(ge=1, le=255)] = 1
    """The exit code of the outcome `fail`."""
    logs: Annotated[str, Meta(max_length=1 << 16)] = ""
    """The text that the containers' logs have."""
    command: Annotated[str, Meta(max_length=4096)] = "*"
    output: Annotated[str, Meta(max_length=1 << 16)] = ""
    exec_code: Annotated[int, Meta(ge=0, le=255)] = 0
    """With the outcome `answer`, an `exec` whose words match the pattern ends with these two."""

    def is_for(self, command: str | None) -> bool:
        if self.outcome == "answer":
            return command is not None and fnmatchcase(command, self.command)
        return command is None


RUN: Final = PodRule("run")
FINISH: Final = PodRule("finish")


class PodRules:
    """A list of rules, of which the newest that matches a container applies."""

    def __init__(self) -> None:
        self._ids = itertools.count(1)
        self._rules: dict[str, tuple[PodRule, label_selectors.LabelSelector]] = {}

    def add(self, rule: PodRule) -> str:
        """Add a rule and return its ID. Raises ValueError."""
        if len(self._rules) >= RULES_MAX:
            raise ValueError(f"there are {RULES_MAX} rules already")
        selector = label_selectors.parse(rule.selector)
        self._rules[identifier := str(next(self._ids))] = rule, selector
        return identifier

    def remove(self, identifier: str) -> bool:
        """Remove a rule, and return whether it existed."""
        return self._rules.pop(identifier, None) is not None

    def by_id(self) -> dict[str, PodRule]:
        return {identifier: rule for identifier, (rule, _) in self._rules.items()}

    def of(self, pod: Object, container: str, command: str | None = None) -> PodRule:
        """Return the rule for a container, or for an `exec` in it.

        Without one, the container finishes if it is meant to.
        """
        spec = pod["spec"]
        init = next((c for c in spec.get("initContainers") or () if c["name"] == container), None)
        for rule, selector in reversed(self._rules.values()):
            if (
                (rule.container == container if rule.container else init is None)
                and rule.is_for(command)
                and rule.namespace in ("", meta.namespace(pod))
                and fnmatchcase(meta.name(pod), rule.name)
                and selector.matches(meta.labels(pod))
            ):
                return rule
        if init is not None:
            return RUN if pod_resources.is_sidecar(init) else FINISH
        return FINISH if spec.get("restartPolicy") in ("Never", "OnFailure") else RUN
