"""The flags of `podling apiserver` for aggregated API servers."""

from pathlib import Path

import pytest

from podling.cluster.config.flag_values import SettingsError
from podling.programs.standalone.apiserver.aggregation_flags import AggregationFlags
from tests.controlplane.apiserver.server import Certificates


def test_lists_may_be_repeated_and_headers_have_defaults(tmp_path: Path) -> None:
    pem = Certificates(tmp_path).path
    identity = AggregationFlags(
        proxy_client_cert_file=str(pem("admin.crt")),
        proxy_client_key_file=str(pem("admin.key")),
        requestheader_client_ca_file=str(pem("ca.crt")),
        requestheader_allowed_names=("a,b", "c"),
    ).read()
    assert identity.client_ca == pem("ca.crt").read_text()
    assert identity.published()["requestheader-allowed-names"] == '["a","b","c"]'
    assert identity.published()["requestheader-group-headers"] == '["X-Remote-Group"]'


@pytest.mark.parametrize(
    ("files", "text"),
    [
        ({"proxy_client_cert_file": "admin.crt"}, "proxy-client-key-file"),
        ({"proxy_client_cert_file": "admin.crt", "proxy_client_key_file": "ca.key"}, "cannot use"),
        ({"requestheader_client_ca_file": "ca.key"}, "--requestheader-client-ca-file"),
        ({"requestheader_client_ca_file": "absent"}, "--requestheader-client-ca-file"),
    ],
)
def test_unusable_files_are_refused(tmp_path: Path, files: dict[str, str], text: str) -> None:
    pem = Certificates(tmp_path).path
    with pytest.raises(SettingsError, match=text):
        AggregationFlags(**{flag: str(pem(name)) for flag, name in files.items()}).read()
