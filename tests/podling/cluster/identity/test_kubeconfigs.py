"""Renewing the credentials in a cluster's own kubeconfig."""

from itertools import permutations
from pathlib import Path

import pytest
import yaml

from podling.cluster.identity import kubeconfigs
from podling.cluster.identity.kubeconfigs import Access

SERVER = "https://api.invalid"
FILES = Access.files(Path("ca.crt"), Path("admin.crt"), Path("admin.key"))
EMBEDDED = Access(
    {"certificate-authority-data": "YQ=="},
    {"client-certificate-data": "Yg==", "client-key-data": "Yw=="},
)


@pytest.mark.parametrize(("old", "new"), list(permutations([FILES, EMBEDDED])))
def test_nothing_is_left_of_the_old_credentials(tmp_path, old, new):
    kubeconfigs.write(tmp_path / "renewed", SERVER, old)
    assert kubeconfigs.update(tmp_path / "renewed", new)
    kubeconfigs.write(tmp_path / "new", SERVER, new)
    assert read(tmp_path / "renewed") == read(tmp_path / "new")


def test_a_users_namespace_and_other_logins_are_kept(tmp_path):
    path = tmp_path / "kubeconfig"
    kubeconfigs.write(path, SERVER, FILES)
    edited = read(path)
    edited["contexts"][0]["context"]["namespace"] = "shop"
    edited["users"].append({"name": "ann", "user": {"client-key": "ann.key"}})
    path.write_text(yaml.safe_dump(edited))

    kubeconfigs.update(path, EMBEDDED)
    assert read(path)["contexts"] == edited["contexts"]
    assert read(path)["users"][1] == edited["users"][1]
    assert path.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("text", ["", "[", "kind: Pod", "{kind: Config, users: [5]}"])
def test_a_damaged_file_is_reported_and_left_alone(tmp_path, text):
    (tmp_path / "kubeconfig").write_text(text)
    assert not kubeconfigs.update(tmp_path / "kubeconfig", FILES)
    assert (tmp_path / "kubeconfig").read_text() == text


def read(path):
    return yaml.safe_load(path.read_text())
