"""The requirements of the conformance suite itself."""

import pytest

from podling.tools.conformance.client import Client
from podling.tools.conformance.placement import nodes


@pytest.mark.upstream(
    "[sig-architecture] Conformance Tests should have at least two untainted nodes [Conformance]",
    needs="S",
)
def test_two_nodes(kube: Client) -> None:
    assert len(nodes(kube)) >= 2
