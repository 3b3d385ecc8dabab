"""Parses and formats the index lists of an Indexed Job's status and success policy: `1,3-5,7`."""

from collections.abc import Iterable


class JobIndexesError(ValueError):
    """The string is not a valid list of Job indexes."""


def parse(text: str, completions: int) -> list[range]:
    """Parse increasing ranges of indexes below `completions`. Raises JobIndexesError."""
    spans: list[range] = []
    for part in text.split(",") if text else ():
        span = _span(part, completions)
        if spans and spans[-1][-1] >= span[0]:
            raise JobIndexesError(
                f"non-increasing order, previous: {spans[-1][-1]}, current: {span[0]}"
            )
        spans.append(span)
    return spans


def indexes(text: str, completions: int) -> set[int]:
    """Return the set of listed indexes below `completions`, skipping malformed parts."""
    found: set[int] = set()
    for part in text.split(","):
        first, _, last = part.partition("-")
        if first.isdecimal() and (last or first).isdecimal():
            found.update(range(int(first), min(int(last or first) + 1, completions)))
    return found


def text(indexes: Iterable[int]) -> str:
    """Format indexes for a Job's status. Three or more consecutive indexes become a range."""
    spans: list[list[int]] = []
    for index in sorted(indexes):
        if spans and spans[-1][-1] == index - 1:
            spans[-1].append(index)
        else:
            spans.append([index])
    return ",".join(
        f"{span[0]}-{span[-1]}" if len(span) > 2 else ",".join(map(str, span)) for span in spans
    )


def common(some: list[range], others: list[range]) -> int | None:
    """The first index that is in both lists; None if there is none."""
    shared = [
        max(one[0], other[0])
        for one in some
        for other in others
        if one[0] <= other[-1] and other[0] <= one[-1]
    ]
    return min(shared, default=None)


def _span(part: str, completions: int) -> range:
    limits = part.split("-")
    if len(limits) > 2:
        raise JobIndexesError(
            f'the fragment "{part}" violates the requirement that an index interval can have at '
            "most two parts separated by '-'"
        )
    numbers = [_index(limit, completions) for limit in limits]
    if len(numbers) == 2 and numbers[0] >= numbers[1]:
        raise JobIndexesError(
            f"non-increasing order, previous: {numbers[0]}, current: {numbers[1]}"
        )
    return range(numbers[0], numbers[-1] + 1)


def _index(text: str, completions: int) -> int:
    if not (text.isascii() and text.isdecimal()):
        raise JobIndexesError(f'cannot convert string to integer for index: "{text}"')
    if int(text) >= completions:
        raise JobIndexesError(f'too large index: "{text}"')
    return int(text)
