"""List requests: consistent pagination and the Table format."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.tools.conformance.client import Client, Json, StatusError, eventually

TOTAL = 400


@pytest.fixture
def templates(kube: Client, namespace: str) -> str:
    """Create 400 PodTemplates and return the path of their collection."""
    path = f"/api/v1/namespaces/{namespace}/podtemplates"

    def create(number: int) -> None:
        name = f"template-{number:04}"
        spec = {"containers": [{"name": "test", "image": "test"}]}
        body = {"metadata": {"name": name}, "template": {"spec": spec}}
        eventually(lambda: kube.exists(f"{path}/{name}") or kube.create(path, body), name)

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(create, range(TOTAL)))
    return path


def pages(
    kube: Client, path: str, limit: int, following: str | None = None, found: int = 0
) -> Iterator[Json]:
    """Yield and check the pages of a list from the continue token `following`, after `found`
    items.
    """
    while True:
        page = kube.get(path, limit=limit, **{"continue": following})
        names = [one["metadata"]["name"] for one in page["items"]]
        assert len(names) <= limit
        assert names == [f"template-{number:04}" for number in range(found, found + len(names))]
        found += len(names)
        following = page["metadata"].get("continue")
        assert page["metadata"].get("remainingItemCount") == (TOTAL - found if following else None)
        yield page
        if not following:
            assert found == TOTAL
            return


def versions(listed: list[Json]) -> set[str]:
    return {page["metadata"]["resourceVersion"] for page in listed}


@pytest.mark.upstream(
    "[sig-api-machinery] Servers with support for Table transformation should return a 406 for a backend which does not implement metadata [Conformance]",
    needs="A",
)
def test_a_review_is_no_table(kube: Client) -> None:
    review = {"spec": {"nonResourceAttributes": {"path": "/", "verb": "get"}}}
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    assert kube.create(path, review)["status"]["allowed"]
    reply = kube.request(
        "POST", path, review, headers={"accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    )
    assert reply.status == 406


@pytest.mark.upstream(
    "[sig-api-machinery] Servers with support for API chunking should return chunks of results for list calls [Conformance]",
    needs="A",
)
def test_pages_belong_together(kube: Client, templates: str) -> None:
    for limit in (17, 39, TOTAL):
        assert len(versions(list(pages(kube, templates, limit)))) == 1
    assert len(kube.get(templates, limit=TOTAL + 1)["items"]) == TOTAL


@pytest.mark.timeout(1500)
@pytest.mark.upstream(
    "[sig-api-machinery] Servers with support for API chunking should support continue listing from the last key if the original version has been compacted away, though the list is inconsistent [Conformance] [Slow]",
    needs="A",
)
def test_pages_after_compaction(kube: Client, templates: str) -> None:
    """This test takes as long as the server keeps its history."""
    first = kube.get(templates, limit=40)
    token = first["metadata"]["continue"]

    def expired() -> StatusError | None:
        try:
            kube.get(templates, limit=40, **{"continue": token})
        except StatusError as error:
            if error.code == 410:
                return error
            raise
        return None

    error = eventually(expired, "the token expires", within=1200, every=10)
    assert error is not None
    assert error.reason == "Expired"
    rest = list(pages(kube, templates, 40, error.status["metadata"]["continue"], found=40))
    assert len(versions(rest)) == 1
    assert versions(rest) != versions([first])
