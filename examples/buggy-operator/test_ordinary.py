"""The tests that most operators have. They pass in spite of the bugs."""


def test_a_site_gets_a_password_and_a_route(podling_api, operator, create_site):
    site = create_site("shop")
    (secret,) = podling_api.get_all("secrets")
    assert secret["metadata"]["name"] == site["status"]["secretName"]
    route = podling_api.get("configmap/default.shop", namespace="gateway")
    assert route["data"] == {"host": "shop.example.com"}


def test_a_deleted_site_leaves_nothing_behind(podling_api, operator, create_site):
    site = create_site("shop")
    podling_api.delete("site/shop")
    podling_api.wait_for_deletion("configmap/default.shop", namespace="gateway")
    podling_api.wait_for_deletion(f"secret/{site['status']['secretName']}")
