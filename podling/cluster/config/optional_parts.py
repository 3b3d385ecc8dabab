"""The built-in parts that `podling up --disable` turns off."""

INGRESS = "ingress"
GATEWAY = "gateway"
NETWORK_POLICY = "network-policy"
MESH = "mesh"
NAMES = (INGRESS, GATEWAY, NETWORK_POLICY, MESH)


def parse(text: str) -> frozenset[str]:
    """Return the parts in a comma-separated list. Raises ValueError for an unknown one."""
    given = frozenset(filter(None, map(str.strip, text.split(","))))
    if unknown := sorted(given.difference(NAMES)):
        raise ValueError(f"{unknown[0]!r} is not one of {', '.join(NAMES)}")
    return given
