"""The cache of installed environments."""

import os
from contextlib import closing

import pytest

from podling.deploy.dependencies.cache import Cache

SIZE = 100_000
FOR_TWO = int(2.5 * SIZE)


def writing(text):
    return lambda entry, _: (entry / "file").write_text(text)


def names(folder):
    return {each.name for each in folder.glob("[!.]*")}


def test_an_interrupted_install_leaves_no_entry_in_the_cache(cache):
    def interrupted(entry, scratch):
        writing("half")(entry, scratch)
        raise KeyboardInterrupt

    with closing(Cache()) as one, pytest.raises(KeyboardInterrupt):
        one.entry("a", interrupted)
    assert not names(cache)


def test_two_concurrent_installs_of_one_environment_both_use_the_one_that_finishes_first(cache):
    def overtaken(entry, scratch):
        with closing(Cache()) as other:
            other.entry("a", writing("first"))
        writing("second")(entry, scratch)

    with closing(Cache()) as one:
        assert (one.entry("a", overtaken) / "file").read_text() == "first"
    assert names(cache) == {"a"}


def filling(entry, _):
    (entry / "file").write_bytes(os.urandom(SIZE))


def test_the_least_recently_used_entry_is_evicted_once_no_deploy_uses_the_cache(cache):
    with closing(Cache(FOR_TWO)) as packing:
        packing.entry("a", filling)
        (cache / "unfinished-killed").mkdir()
        with closing(Cache(FOR_TWO)) as other:
            for time, key in enumerate("acb"):
                os.utime(other.entry(key, filling), (time, time))
        assert len(names(cache)) == 4
    assert names(cache) == names(cache / ".sizes") == {"a", "b"}


def test_many_small_entries_stay_and_so_does_all_that_the_deploy_has_used(cache):
    for number in range(12):
        with closing(Cache(FOR_TWO)) as one:
            one.entry(f"a{number}", writing("small"))
    assert len(names(cache)) == 12
    with closing(Cache(FOR_TWO)) as one:
        for key in "bcd":
            one.entry(key, filling)
    assert names(cache) == {*"bcd"}


def test_an_entry_is_measured_only_once_even_if_it_came_without_a_size(cache):
    (cache / "a").mkdir(parents=True)
    filling(cache / "a", None)
    with closing(Cache(FOR_TWO)) as one:
        made = one.entry("b", filling)
    for entry in (made, cache / "a"):
        (entry / "unseen").write_bytes(os.urandom(FOR_TWO))
    with closing(Cache(FOR_TWO)) as one:
        one.entry("b", filling)
    assert names(cache) == {"a", "b"}
    with closing(Cache(FOR_TWO)) as one:
        one.entry("c", filling)
    assert names(cache) == {"b", "c"}
