"""Passwords and their hashes: what fits, what is refused, and how many at once."""

import asyncio
import threading
from collections.abc import Iterator

import bcrypt
import pytest

from podling.controlplane.store import errors
from podling.controlplane.store.passwords import BcryptPasswords
from tests.virtual_time import in_virtual_time


@pytest.fixture
def cheap() -> Iterator[BcryptPasswords]:
    hashed = BcryptPasswords(4, max_waiting=3)
    yield hashed
    hashed.close()


@pytest.mark.parametrize("password", ["secret", "", "pässword", "nul\0inside", "x" * 72])
async def test_a_password_fits_its_own_hash_only(cheap: BcryptPasswords, password: str) -> None:
    hashed = await cheap.hash(password)
    assert hashed != await cheap.hash(password), "salted"
    assert await cheap.fits(password, hashed)
    for other in (password[:-1] + "?", "", "secret", password + "x"):
        if other != password:
            assert not await cheap.fits(other, hashed)


async def test_a_hash_made_by_others_is_as_good(cheap: BcryptPasswords) -> None:
    """Go's library, and so etcd, writes the version 2a."""
    for prefix in (b"2a", b"2b"):
        assert await cheap.fits("secret", bcrypt.hashpw(b"secret", bcrypt.gensalt(5, prefix)))


@pytest.mark.parametrize(
    "wrong", [b"", b"x", b"$2b$04$", b"\0" * 60, b"$2b$xx$" + b"a" * 53, b"$2b$31$" + b"a" * 53]
)
async def test_what_is_no_hash_or_would_take_days_fits_nothing(
    cheap: BcryptPasswords, wrong: bytes
) -> None:
    for password in ("", "secret"):
        assert not await cheap.fits(password, wrong)


async def test_a_password_that_would_be_cut_is_refused(cheap: BcryptPasswords) -> None:
    for password in ("x" * 73, "ä" * 37):
        with pytest.raises(errors.PasswordTooLong):
            await cheap.hash(password)


async def test_the_queue_is_bounded(cheap: BcryptPasswords) -> None:
    # The thread is held until all have asked, or it could finish one and make room for another.
    all_asked = threading.Event()
    calls = [cheap._run(all_asked.wait), *(cheap.hash("secret") for _ in range(4))]
    outcomes = asyncio.gather(*calls, return_exceptions=True)
    asyncio.get_running_loop().call_soon(all_asked.set)
    refused = [each for each in await outcomes if isinstance(each, errors.TooManyRequests)]
    assert len(refused) == 2
    await asyncio.gather(*(cheap.hash("secret") for _ in range(3)))


@in_virtual_time
async def test_a_full_queue_is_as_long_each_time():
    passwords = BcryptPasswords(4, max_waiting=2)
    for _ in range(2):
        outcomes = await asyncio.gather(*map(passwords.hash, "abc"), return_exceptions=True)
        assert list(map(type, outcomes)) == [bytes, bytes, errors.TooManyRequests]
        assert outcomes[0].startswith(b"$2b$04$")


@pytest.mark.parametrize(("own", "highest"), [(4, 16), (20, 20)])
async def test_a_hash_above_the_highest_cost_is_not_even_queued(own, highest):
    passwords = BcryptPasswords(own, max_waiting=0)
    assert not await passwords.fits("a", b"$2b$%d$" % (highest + 1))
    with pytest.raises(errors.TooManyRequests):
        await passwords.fits("a", b"$2b$%d$" % highest)


async def test_one_thread_hashes_until_it_is_closed(cheap):
    for _ in range(2):
        before = set(threading.enumerate())
        await asyncio.gather(*map(cheap.hash, "abc"))
        started = set(threading.enumerate()) - before
        (thread,) = (each for each in started if each.name.startswith("passwords"))
        cheap.close()
        thread.join(30)
        assert not thread.is_alive()
