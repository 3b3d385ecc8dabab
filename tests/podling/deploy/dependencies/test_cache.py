"""The cache of installed environments."""

import os
from contextlib import closing

import pytest

from podling.deploy.dependencies.cache import KEPT, Cache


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


def test_the_least_recently_used_environment_is_evicted_once_no_deploy_uses_the_cache(cache):
    keys = [f"a{number}" for number in range(KEPT + 1)]
    with closing(Cache()) as packing:
        packing.entry(keys[0], writing(""))
        (cache / "unfinished-killed").mkdir()
        with closing(Cache()) as other:
            for time, key in enumerate(keys):
                os.utime(other.entry(key, writing("")), (time, time))
        assert len(names(cache)) == KEPT + 2
        packing.entry(keys[0], writing(""))
    assert names(cache) == {*keys} - {keys[1]}
