"""Which values a report must hide."""

import pytest

from podling.kube.kinds import SECRET
from podling.tools.judging import known_secrets


@pytest.mark.ci_root
def test_the_secrets_of_every_namespace_are_known_and_so_are_those_sent_in_vain(podling_api):
    paths = {"stored": SECRET.path("kube-system"), "sent": f"{SECRET.path('default')}?dryRun=All"}
    for value, path in paths.items():
        secret = {"metadata": {"name": "a"}, "stringData": {"password": value}}
        podling_api.api.request("POST", path, secret)
        assert value.encode() in known_secrets.read(podling_api.api)
