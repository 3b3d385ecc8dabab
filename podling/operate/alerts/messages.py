"""The JSON that a webhook receives. Slack and Mattermost show its `text`, and ignore the rest."""

import re
from collections.abc import Iterator, Set
from typing import Final

from podling.diagnosis.problems import EVENT_CAUSES, Trouble
from podling.kube.objects import meta
from podling.operate.alerts.notifier import Notification

VERSION: Final = 1
LINES_MAX: Final = 10
ENTRIES_MAX: Final = 100
WORD_MAX: Final = 150
_UNSAFE: Final = re.compile(r"[^A-Za-z0-9./:-]")


def of(news: Notification, sender: str) -> dict[str, object]:
    """Return the JSON of a notification from the machine named `sender`.

    A problem that both began and ended since the last message is listed as firing and as resolved.
    """
    both = news.firing & news.resolved
    lines = []
    if news.is_restored:
        lines.append("The cluster was restored, so earlier messages no longer apply.")
    lines += _lines("Wrong", news.firing - both)
    events = {each for each in both if each.cause in EVENT_CAUSES}
    lines += _lines("Has happened", events)
    for event in sorted(news.events)[:LINES_MAX]:
        place = meta.join_key(event.trouble.namespace, event.trouble.name)
        lines.append(f"`{_plain(place)}`: {event.detail}")
    lines += _lines("Was wrong, and is right again", both - events)
    lines += _lines("Right again", news.resolved - both)
    if news.firing - both or events:
        lines.append("For the details and remedies, run `podling status`.")
    return _message(lines, news, sender, is_test=False)


def for_test(sender: str) -> dict[str, object]:
    """Return the JSON that `podling alert test` sends."""
    return _message(["This is a test alert."], Notification(), sender, is_test=True)


def _message(
    lines: list[str], news: Notification, sender: str, *, is_test: bool
) -> dict[str, object]:
    return {
        "text": "\n".join([f"Podling on `{_plain(sender)}`:", *lines]),
        "version": VERSION,
        "sender": sender,
        "firing": [each._asdict() for each in sorted(news.firing)[:ENTRIES_MAX]],
        "resolved": [each._asdict() for each in sorted(news.resolved)[:ENTRIES_MAX]],
        "omitted": sum(max(0, len(each) - ENTRIES_MAX) for each in (news.firing, news.resolved)),
        "restored": news.is_restored,
        "test": is_test,
    }


def _lines(title: str, troubles: Set[Trouble]) -> Iterator[str]:
    # Those of machines have no namespace and come first, since they may explain the others.
    for each in sorted(troubles, key=lambda one: (one.namespace, one))[:LINES_MAX]:
        words = each.kind, meta.join_key(each.namespace, each.name)
        place = " ".join(map(_plain, filter(None, words)))
        yield f"{title}: `{_plain(each.cause)}` of `{place}`"
    if len(troubles) > LINES_MAX:
        yield f"{title}: {len(troubles) - LINES_MAX} more"


def _plain(word: str) -> str:
    """Shorten a name, and replace the characters that a chat would take for a mention or markup."""
    return _UNSAFE.sub("?", word[:WORD_MAX])
