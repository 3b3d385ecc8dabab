"""Encrypts a backup with a passphrase, as a stream.

    MAGIC, 16 bytes of salt, then chunks of AES-256-GCM, each with 1 MiB of data except the last

The key comes from scrypt. A chunk's nonce is its number and a flag for the last one, so that chunks
cannot be reordered, dropped or cut off (the STREAM construction of Hoang and others, 2015).
"""

import codecs
import contextlib
import io
import itertools
import json
import unicodedata
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, Literal

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from podling.aiokit.files import input_files
from podling.aiokit.system import ids
from podling.cluster.errors import LauncherError
from podling.kube.encoding import config_files

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

NAME = b"podling-encrypted-backup "
MAGIC = NAME + b"1\n"
SALT, CHUNK, TAG = 16, 1 << 20, 16
SCRYPT = {"n": 1 << 17, "r": 8, "p": 1}
"""The minimum that OWASP recommends. It takes 128 MiB and a fraction of a second."""


class Passphrase(bytes):
    """A passphrase from a file: UTF-8 in Unicode's form NFC, however an editor has saved it."""

    file: bytes
    """The whole file, which earlier releases read in other ways."""


def read_file(path: Path, *, for_restore: bool = False) -> Passphrase:
    """Return the first line of a passphrase file. Raises LauncherError."""
    try:
        content = input_files.read(path)
        text = _first_line(content)
        if not for_restore:
            config_files.decode(text)  # It would also change a carriage return within the line.
            text = text.removeprefix(codecs.BOM_UTF8)
    except OSError as error:
        raise LauncherError(f"cannot read {path}: {error.strerror}") from None
    except config_files.FileError as error:
        raise LauncherError(f"{path}: {error}") from None
    if not text:
        raise LauncherError(f"the first line of {path} is empty; it must be the passphrase")
    passphrase = Passphrase(_normalized(text, "NFC"))
    passphrase.file = content
    return passphrase


def _first_line(content: bytes) -> bytes:
    return content.partition(b"\n")[0].removesuffix(b"\r")


def _normalized(passphrase: bytes, form: Literal["NFC", "NFD"]) -> bytes:
    try:
        return unicodedata.normalize(form, passphrase.decode()).encode()
    except UnicodeError:
        return bytes(passphrase)


def _spellings(passphrase: bytes) -> list[bytes]:
    """Return the normal form of a passphrase, then what an earlier release may have used for it."""
    text = written = passphrase
    if isinstance(passphrase, Passphrase):
        file, written = passphrase.file, _first_line(passphrase.file)
        if file.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            with contextlib.suppress(UnicodeError):  # Random bytes may begin like that.
                file = file.decode(json.detect_encoding(file)).encode()
        text = _first_line(file.removeprefix(codecs.BOM_UTF8))
    forms = [_normalized(text, "NFC"), _normalized(text, "NFD")]
    marked = [codecs.BOM_UTF8 + form for form in forms]
    return list(dict.fromkeys([forms[0], written, *forms, *marked]))


def is_encrypted(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(len(NAME)) == NAME


@contextlib.contextmanager
def encrypting(file: BinaryIO, passphrase: bytes) -> Iterator[io.RawIOBase]:
    """Yield a stream whose data is written to `file` encrypted."""
    salt = ids.random_bytes(SALT)
    file.write(MAGIC + salt)
    writer = _Writer(file, _cipher(passphrase, salt))
    yield writer
    writer.write_chunk(is_last=True)


def decrypt(source: Path, target: Path, passphrase: bytes) -> None:
    """Write the content of an encrypted file to `target`. Raises LauncherError."""
    with source.open("rb") as file, target.open("wb") as plain:
        if file.read(len(MAGIC)) != MAGIC:
            raise LauncherError(
                f"{source} is from a later version of Podling: restore it with that"
            )
        salt = file.read(SALT)
        ciphers: Iterable[AESGCM] = (_cipher(each, salt) for each in _spellings(passphrase))
        for number in itertools.count():
            chunk = file.read(CHUNK + TAG)
            is_last = len(chunk) < CHUNK + TAG
            for cipher in ciphers:
                with contextlib.suppress(InvalidTag):
                    plain.write(cipher.decrypt(_nonce(number, is_last), chunk, MAGIC))
                    ciphers = [cipher]
                    break
            else:
                why = "it is damaged" if number else "the passphrase is wrong, or it is damaged"
                raise LauncherError(f"cannot decrypt {source}: {why}")
            if is_last:
                return


class _Writer(io.RawIOBase):
    def __init__(self, file: BinaryIO, cipher: AESGCM) -> None:
        self._file = file
        self._cipher = cipher
        self._pending = bytearray()
        self._numbers = itertools.count()

    def write(self, data: ReadableBuffer, /) -> int:
        self._pending += data
        while len(self._pending) >= CHUNK:
            self.write_chunk(is_last=False)
        return memoryview(data).nbytes

    def write_chunk(self, *, is_last: bool) -> None:
        nonce = _nonce(next(self._numbers), is_last)
        self._file.write(self._cipher.encrypt(nonce, bytes(self._pending[:CHUNK]), MAGIC))
        del self._pending[:CHUNK]


def _cipher(passphrase: bytes, salt: bytes) -> AESGCM:
    return AESGCM(Scrypt(salt, 32, **SCRYPT).derive(passphrase))


def _nonce(number: int, is_last: bool) -> bytes:
    return number.to_bytes(11, "big") + bytes([is_last])
