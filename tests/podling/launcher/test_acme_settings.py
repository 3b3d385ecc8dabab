"""`podling up --acme-email` and `--acme-server`."""

import pytest
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.clients.api_client import ApiProbe
from podling.cluster.errors import ClusterError
from podling.kube import kinds
from podling.kube.objects import acme
from podling.launcher import acme_settings
from tests.proxy.certificates import self_signed

PRIVATE = "https://authority.example/dir"


@pytest.mark.parametrize(
    "option", ["--acme-email=admin", "--acme-email=a@b.c,d@e.f", "--acme-server=http://a.example"]
)
def test_a_wrong_value_is_refused_before_anything_is_created(option, tmp_path):
    result = CliRunner().invoke(main, ["up", "--dir", str(tmp_path / "c"), option])
    assert f"{option.partition('=')[0]} must be" in result.output
    assert not (tmp_path / "c").exists()


@pytest.mark.parametrize(
    "address", ["admin@Example.com", "a@shop.test", "a@home.lan", "a@co.uk", "ä@podling.io"]
)
def test_an_address_that_lets_encrypt_refuses_is_refused_only_for_it(address, tmp_path):
    result = CliRunner().invoke(main, ["up", "--dir", str(tmp_path / "c"), "--acme-email", address])
    assert f"Let's Encrypt refuses the address {address}" in result.output
    assert not (tmp_path / "c").exists()
    acme_settings.check_contact(address, PRIVATE)


def test_each_setting_stays_until_it_is_changed(served):
    def store(email=None, server=None, authorities=""):
        return acme_settings.store(served.layout, served.cluster, email, server, authorities)

    def stored():
        path = kinds.CONFIG_MAP.path(acme.NAMESPACE, acme.SETTINGS)
        cluster = served.cluster
        probe = ApiProbe.of(served.layout)
        return acme.Settings.of(probe.get_json(cluster.api_address, cluster.api_port, path, 60))

    store("a@podling.io")
    assert stored()[:3] == ("a@podling.io", acme.LETS_ENCRYPT, "")
    store(server=PRIVATE, authorities="roots")
    store("b@example.com")
    assert stored()[:3] == ("b@example.com", PRIVATE, "roots")
    before = stored()
    store("b@example.com")
    assert stored().digest != before.digest
    with pytest.raises(ClusterError, match="Let's Encrypt refuses the address b@example"):
        store(server="")
    assert stored().server == PRIVATE
    assert store("") == store("")
    with pytest.raises(ClusterError, match="needs --acme-email"):
        store(server=PRIVATE)


def test_only_the_certificates_of_a_file_are_stored(tmp_path):
    made, file = self_signed("authority.example"), tmp_path / "both.pem"
    file.write_bytes(made.key + made.chain)
    assert acme_settings.read_authorities(str(file)).split() == made.chain.decode().split()
    file.write_bytes(made.key)
    with pytest.raises(ClusterError, match="no readable certificate"):
        acme_settings.read_authorities(str(file))
