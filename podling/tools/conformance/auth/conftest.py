"""The fixture that gives a test its own certificate signer."""

from collections.abc import Iterator

import pytest

from podling.tools.conformance.auth.signer import API, Signer
from podling.tools.conformance.client import Client


@pytest.fixture
def signer(kube: Client, namespace: str) -> Iterator[Signer]:
    yield Signer(kube, namespace)
    kube.delete(f"{API}/clustertrustbundles", labelSelector=f"test={namespace}")
