import pytest

from podling.controlplane.apiserver.rest.handlers.proxied_links import ProxiedLinks

LINKS = ProxiedLinks("/proxy", "api:6443", frozenset({"10.0.0.1:80"}))


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("/a?b=c#d", "/proxy/a?b=c#d"),
        ("/", "/proxy/"),
        ("a/b", "a/b"),
        ("#top", "#top"),
        ("/proxy/a", "/proxy/a"),
        ("http://10.0.0.1:80/a", "/proxy/a"),
        ("https://api:6443/a", "https://api:6443/proxy/a"),
        ("https://example.com/a", "https://example.com/a"),
        ("//example.com/a", "//example.com/a"),
        ("http://[", "http://["),
    ],
)
def test_urls(url: str, expected: str) -> None:
    assert LINKS.url(url) == expected


@pytest.mark.parametrize(
    ("page", "expected"),
    [
        ('<a class="x"\n HREF = "/a">/a</a>', '<a class="x"\n HREF = "/proxy/a">/a</a>'),
        ("<img src=/a><p>é</p>", "<img src=/proxy/a><p>é</p>"),
        ("<a href='/a?b&amp;c'/>", "<a href='/proxy/a?b&amp;c'/>"),
        (
            "<script src='/a'>x = '<a href=\"/b\">'</script>",
            "<script src='/proxy/a'>x = '<a href=\"/b\">'</script>",
        ),
        ("<!-- <a href='/a'> --><a title='/a'><", "<!-- <a href='/a'> --><a title='/a'><"),
    ],
)
def test_pages(page: str, expected: str) -> None:
    assert LINKS.page(page.encode()) == expected.encode()
    assert LINKS.page(b"\xff" + page.encode()) == b"\xff" + expected.encode()
