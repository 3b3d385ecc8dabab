"""When a simple token stops being valid."""

import pytest

from podling.controlplane.store.machine.auth.tokens import Tokens, hash_of, parse


@pytest.mark.parametrize("token", ["a", "a.", "a.-1", "a.b.1", "a.\N{ARABIC-INDIC DIGIT ONE}"])
def test_a_token_ends_with_a_plain_index(token):
    with pytest.raises(ValueError, match="malformed"):
        parse(token)


@pytest.mark.parametrize(("index", "user"), [(4, None), (5, None), (6, "anna")])
def test_a_log_that_is_replayed_after_the_start_revives_no_token(index, user):
    tokens = Tokens()
    tokens.forget_up_to(5)
    tokens.add(hash_of("a"), "anna", index, 0)
    assert tokens.user_of("a", 0) == user


def test_only_its_use_keeps_a_token_alive():
    tokens = Tokens(10)
    for name in ("used", "idle"):
        tokens.add(hash_of(name), name, 1, 0)
    assert tokens.user_of("used", 9) == "used"
    tokens.expire(10)
    assert tokens.user_of("idle", 9) is None  # At that time, it would be valid if it were kept.
    assert tokens.user_of("used", 18) == "used"
    assert tokens.user_of("used", 28) is None


def test_a_new_member_knows_the_token_of_its_first_entry_until_it_forgets_the_user():
    tokens = Tokens()
    for name in ("anna", "ben"):
        tokens.add(hash_of(name), name, 1, 0)
    tokens.forget_user("ben")
    assert [tokens.user_of(name, 0) for name in ("anna", "ben")] == ["anna", None]
    tokens.forget_up_to(1)
    assert tokens.user_of("anna", 0) is None
