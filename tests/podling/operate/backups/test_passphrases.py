import pytest

from podling.cluster.errors import LauncherError
from podling.operate.backups import passphrases
from podling.operate.backups.passphrases import CHUNK, TAG


def encrypted(path, data):
    with path.open("wb") as file, passphrases.encrypting(file, b"open sesame") as stream:
        stream.write(data)
    return path


@pytest.mark.release
@pytest.mark.parametrize("size", [0, CHUNK, 2 * CHUNK + 1])
def test_data_comes_back_with_the_passphrase(tmp_path, size):
    path = encrypted(tmp_path / "backup", b"x" * size)
    assert passphrases.is_encrypted(path)
    assert b"xxxxxxxx" not in path.read_bytes()
    passphrases.decrypt(path, tmp_path / "plain", b"open sesame")
    assert (tmp_path / "plain").read_bytes() == b"x" * size


@pytest.mark.release
def test_a_file_that_is_cut_between_chunks_is_damaged(tmp_path):
    path = encrypted(tmp_path / "backup", bytes(CHUNK + 1))
    path.write_bytes(path.read_bytes()[: -1 - TAG])
    with pytest.raises(LauncherError, match="it is damaged"):
        passphrases.decrypt(path, tmp_path / "plain", b"open sesame")


def test_the_passphrase_is_the_first_line_of_its_file(tmp_path):
    (file := tmp_path / "passphrase").write_bytes(b"two words \r\nmore")
    assert passphrases.read_file(file) == b"two words "
    file.write_text("\n")
    with pytest.raises(LauncherError, match="is empty"):
        passphrases.read_file(file)


COMPOSED, DECOMPOSED = "b\u00e4r \u4e0a", "ba\u0308r \u4e0a"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("text", [COMPOSED, DECOMPOSED])
def test_the_passphrase_does_not_depend_on_the_editor(tmp_path, text, encoding):
    (file := tmp_path / "passphrase").write_bytes(f"{text}\r\n".encode(encoding))
    assert passphrases.read_file(file) == COMPOSED.encode()


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-be", "utf-32"])
def test_a_new_backup_refuses_a_passphrase_in_another_encoding(tmp_path, encoding):
    (file := tmp_path / "passphrase").write_bytes(f"{COMPOSED}\r\n".encode(encoding))
    with pytest.raises(LauncherError, match="passphrase: line 1 is not UTF-8 text"):
        passphrases.read_file(file)


@pytest.mark.ci
@pytest.mark.parametrize(
    ("then", "now"),
    [
        (COMPOSED.encode(), f"{DECOMPOSED}\r\n".encode("utf-16")),
        (COMPOSED.encode(), f"{COMPOSED}\n".encode("utf-32")),
        ("secret".encode("utf-16-le"), "secret".encode("utf-16-le")),
        (DECOMPOSED.encode("utf-8-sig"), COMPOSED.encode()),
        ("secret".encode("utf-16"), "secret".encode("utf-16")),
        (b"\xff\xfe\x00 no text", b"\xff\xfe\x00 no text"),
    ],
)
def test_a_backup_of_an_earlier_release_opens_with_its_passphrase_file(tmp_path, then, now):
    with (tmp_path / "backup").open("wb") as file, passphrases.encrypting(file, then) as stream:
        stream.write(bytes(CHUNK + 1))
    (tmp_path / "passphrase").write_bytes(now)
    passphrase = passphrases.read_file(tmp_path / "passphrase", for_restore=True)
    passphrases.decrypt(tmp_path / "backup", tmp_path / "plain", passphrase)
    assert (tmp_path / "plain").read_bytes() == bytes(CHUNK + 1)
