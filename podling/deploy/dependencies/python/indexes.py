"""The package indexes of one run of uv."""

import os
import re
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Indexes:
    main: str = ""
    """The index that replaces PyPI, or "" for uv's own default."""
    extra: tuple[str, ...] = ()

    @property
    def in_order(self) -> list[str]:
        """The indexes, with private ones first: uv takes a package from the first that has it."""
        urls = dict.fromkeys(filter(None, (*self.extra, self.main)))
        return sorted(urls, key=lambda each: (is_pypi(each), "@" not in each))

    @property
    def variables(self) -> dict[str, str]:
        """uv's variables for these indexes. Unlike arguments, other users cannot see them."""
        first = self.in_order
        found = {"UV_DEFAULT_INDEX": first.pop()} if self.main else {}
        if first := [each for each in first if self.main or not is_pypi(each)]:
            found["UV_INDEX"] = " ".join([*os.environ.get("UV_INDEX", "").split(), *first])
        return found


def is_pypi(url: str) -> bool:
    return re.match(r"https?://(www\.)?pypi\.(python\.)?org(/|$)", url) is not None
