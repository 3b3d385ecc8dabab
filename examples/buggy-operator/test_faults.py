"""The tests that find the bugs: three fail for buggy.py, and all pass for fixed.py.

pytest examples/buggy-operator
"""

import pytest


def test_it_comes_to_rest(podling_api, operator, create_site):
    create_site("shop")
    podling_api.wait_until_quiet(0.5, timeout=3)


def test_a_lost_response_creates_nothing_twice(podling_api, operator, create_site):
    with podling_api.faults.lose_response(verb="create", resource="secrets", nth=1) as rule:
        create_site("shop")
    assert rule.fired == 1
    assert len(podling_api.get_all("secrets")) == 1, "the Secret was created twice"


@pytest.mark.parametrize("writes", [1, 2])
def test_a_restart_after_any_write_leaks_nothing(podling_api, operator, create_site, writes):
    with podling_api.faults.cut_off(user=operator.username, after=writes) as rule:
        create_site("shop", wait=False)
        rule.wait_until_fired()
        operator.kill()
    podling_api.delete("site/shop")
    operator.start()
    podling_api.wait_for_deletion("site/shop")
    podling_api.wait_until_quiet(0.5)
    left = [each["metadata"]["name"] for each in podling_api.get_all("cm", namespace="gateway")]
    assert "default.shop" not in left, "the route was leaked"


def test_it_works_with_the_suggested_roles(podling_api, operator, create_site):
    def use(name):
        create_site(name)
        podling_api.delete(f"site/{name}")
        podling_api.wait_for_deletion(f"site/{name}")

    use("first")
    operator.kill()
    podling_api.apply(podling_api.rbac.suggest(operator.username).yaml)
    podling_api.delete("clusterrolebinding/site-operator")
    operator.start()
    use("second")
    assert podling_api.rbac.suggest(operator.username).warnings == []
