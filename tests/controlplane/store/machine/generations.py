"""A key's history, grouped as in the docstring of `key_index`."""

from podling.controlplane.store.key_values import KeyValue
from podling.controlplane.store.machine.key_index import KeyIndex


def generations(index: KeyIndex) -> list[list[KeyValue]]:
    """Return the records grouped by generation. Every generation but the last ends with a
    tombstone.
    """
    lives: list[list[KeyValue]] = []
    for record in index.records():
        if not lives or not lives[-1][-1].version:
            lives.append([])
        lives[-1].append(record)
    return lives
