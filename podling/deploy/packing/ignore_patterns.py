r"""The patterns of `.dockerignore` and `.gitignore`. Pure.

Docker's Python library would bring an HTTP client, and ignores case where Docker does not.

>>> rules = of_docker("**/*.md\n!README.md")
>>> [docker_excludes(rules, path) for path in ("docs/a.md", "README.md")]
[True, False]
"""

import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

_TOKEN: Final = re.compile(r"\*\*+/?|\\.|\[[!^]?\]?(?:\\.|[^\]\\])*\]|.", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Rule:
    glob: str
    expression: re.Pattern[str]
    excludes: bool
    only_directories: bool = False

    def matches(self, path: str) -> bool:
        return bool(self.expression.fullmatch(path))


def of_docker(text: str) -> list[Rule]:
    """Parse a `.dockerignore`. Raises ValueError."""
    rules = []
    for line in text.removeprefix("\ufeff").split("\n"):
        if line.startswith("#") or not (line := line.strip()):
            continue
        if line == "!":
            raise ValueError('a line with only "!" needs a pattern after it')
        glob = posixpath.normpath(line.removeprefix("!").strip()).lstrip("/")
        rules.append(Rule(glob, _expression(glob, negations="^"), not line.startswith("!")))
    return rules


def docker_excludes(rules: Sequence[Rule], path: str) -> bool:
    """Return whether the rules of a `.dockerignore` exclude a relative path.

    The last rule that matches the path, or a directory above it, decides.
    """
    parts = path.split("/")
    paths = ["/".join(parts[: length + 1]) for length in range(len(parts))]
    return next((rule.excludes for rule in reversed(rules) if any(map(rule.matches, paths))), False)


def docker_may_keep_below(rules: Sequence[Rule], directory: str) -> bool:
    """Return whether a `!` rule could include something from an excluded directory."""
    for rule in rules:
        if not rule.excludes:
            parts = rule.glob.split("/")
            above = "/".join(parts[: directory.count("/") + 1])
            if "**" in above or (
                above != rule.glob and _expression(above, "^").fullmatch(directory)
            ):
                return True
    return False


def of_git(text: str) -> list[Rule]:
    """Parse a `.gitignore`. Raises ValueError."""
    rules = []
    for line in text.removeprefix("\ufeff").split("\n"):
        line = re.sub(r"(?<!\\) +$", "", line.removesuffix("\r"))
        if line and not line.startswith("#"):
            glob = line.removeprefix("!").removesuffix("/")
            glob = glob.removeprefix("/") if "/" in glob else f"**/{glob}"
            # Two stars are special only as a whole part of a path.
            glob = "/".join(
                re.sub(r"(?<!\\)\*\*+", "*", part) if part.strip("*") else part
                for part in glob.split("/")
            )
            expression = _expression(glob, negations="^!")
            rules.append(Rule(glob, expression, not line.startswith("!"), line.endswith("/")))
    return rules


def _expression(glob: str, negations: str) -> re.Pattern[str]:
    try:
        parts = (_translated(token, negations) for token in _TOKEN.findall(glob))
        return re.compile("".join(parts), re.DOTALL)
    except re.error:
        raise ValueError(f"the pattern {glob!r} is not understood") from None


def _translated(token: str, negations: str) -> str:
    if token.startswith("**"):
        return "(?:.*/)?" if token.endswith("/") else ".*"
    if token in ("[", "\\") or (token.startswith("[") and "[:" in token):
        raise re.error(token)
    if not token.startswith("["):
        return {"*": "[^/]*", "?": "[^/]"}.get(token) or re.escape(token[-1])
    is_negated = token[1] in negations
    start = 2 if is_negated else 1
    members = re.findall(r"\\.|.", token[start:-1], re.DOTALL)
    inside = "".join(each if each == "-" else re.escape(each[-1]) for each in members)
    return f"(?!/)[^{inside}]" if is_negated else f"(?!/)[{inside}]"
