"""Grows the lists and maps of the specimens of all kinds, one at a time."""

import json

from tests.twin.api.boundaries import specimens

SPECIMENS = specimens()
IDENTIFYING = {
    *("name", "key", "path", "mountPath", "devicePath", "topologyKey", "uid", "host"),
    *("port", "containerPort", "hostPort", "nodePort"),
}


def collections(value, path=()):
    """Yields the path of each list, and of each map of strings."""
    if isinstance(value, dict | list) and value:
        parts = dict(enumerate(value)) if isinstance(value, list) else value
        if isinstance(value, list) or all(isinstance(each, str) for each in parts.values()):
            yield path
        for key, part in parts.items():
            yield from collections(part, (*path, key))


def distinct(value, number):
    """Returns a copy that is no duplicate of the value, or of the copy for another number."""
    match value:
        case dict():
            return {
                key: distinct(part, number)
                if key in IDENTIFYING or type(part) in (dict, list)
                else part
                for key, part in value.items()
            }
        case list():
            return [distinct(part, number) for part in value]
        case str():
            return f"{value}-{number}"
    return value + number if type(value) is int else value


def unshared(specimen):
    """Returns a copy in which, unlike in the YAML, no two places hold the same list or map."""
    return json.loads(json.dumps(specimen))


def grown(specimen, path, count):
    holder = obj = unshared(specimen)
    for key in path:
        holder = holder[key]
    if isinstance(holder, list):
        holder += [distinct(holder[0], number) for number in range(1, count)]
    else:
        key, value = next(iter(holder.items()))
        holder |= {distinct(key, number): value for number in range(1, count)}
    return obj
