"""A release fails if `GET /` worked before, and now gives a 4xx status or a redirect loop."""

from urllib.parse import urlencode

import pytest

from podling.deploy.live import Live
from podling.deploy.model import Domain
from podling.deploy.rollouts import front_pages
from podling.deploy.rollouts.deploy_lock import DeployLock
from podling.deploy.rollouts.diagnoser import Diagnoser
from podling.deploy.rollouts.failure import DeployFailed
from podling.deploy.rollouts.front_pages import FrontPages, Site, Visit
from podling.deploy.rollouts.project_objects import ProjectObjects
from podling.deploy.rollouts.steps import Await
from podling.deploy.rollouts.watch import Watch
from podling.kube.objects import pod_proxy
from tests.podling.deploy import made_projects
from tests.podling.deploy.rollouts.running_services import EmptyAnswer, running, served_shop
from tests.podling.deploy.simulated_projects import service
from tests.virtual_time import in_virtual_time

PUBLIC = Site(("a.example", "www.a.example"), 8000)
LOOP = Visit(fault="a loop of redirects")


def serve(shop, application, *, knows_host=True):
    """Make the pods answer with `application`, and return the project's `ProjectObjects`.

    `application` takes a URL and the request's headers, and returns a status and headers.
    """

    async def stream(request, *, timeout):
        sent, query = request.headers, f"?{urlencode(request.query)}" if request.query else ""
        path = request.path.partition(":8000/proxy")[2]
        url = f"{sent['X-Forwarded-Proto']}://{sent[pod_proxy.HOST]}{path}{query}"
        status, headers = application(url, sent)
        answer = EmptyAnswer(status)
        answer.headers = headers | ({pod_proxy.HOST: "yes"} if knows_host else {})
        return answer

    shop.programs.stream = stream
    return ProjectObjects(shop.client, "shop", DeployLock(shop.client, "shop", shop.now), str)


def pages(answers):
    """Return a fake application from a mapping of URLs to statuses or redirect locations."""

    def application(url, _headers):
        answer = answers.get(url, 404)
        return (answer, {}) if isinstance(answer, int) else (302, {"location": answer})

    return application


def with_cookie(_url, headers):
    if headers.get("Cookie") == "seen=1":
        return 200, {}
    return 302, {"location": "/", "set-cookie": "seen=1; Path=/"}


@pytest.mark.parametrize(
    ("application", "expected"),
    [
        (pages({"https://a.example/": 200}), Visit(True)),
        (pages({"https://a.example/": 400}), Visit(fault="the status 400")),
        (pages({"https://a.example/": 429}), Visit()),
        (pages({"https://a.example/": 500}), Visit()),
        (pages({"https://a.example/": "in?to=a", "https://a.example/in?to=a": 200}), Visit(True)),
        (pages({"https://a.example/": "/gone"}), Visit(fault="the status 404")),
        (pages({"https://a.example/": "https://login.example/"}), Visit(True)),
        (pages({"https://a.example/": "https://a.example/"}), LOOP),
        (pages({"https://a.example/": "http://a.example/"}), LOOP),
        (
            pages(
                {"https://a.example/": "//www.a.example", "https://www.a.example/": "//a.example"}
            ),
            LOOP,
        ),
        (pages({"https://a.example/": "http://["}), Visit()),
        (with_cookie, Visit(True)),
    ],
)
@in_virtual_time
async def test_the_front_page_check_follows_redirects_and_cookies_like_a_browser(
    application, expected
):
    async with served_shop() as shop:
        pod = {"metadata": {"name": "web"}}
        assert await front_pages.visit(serve(shop, application), pod, PUBLIC) == expected


@in_virtual_time
async def test_the_front_page_check_ignores_a_response_if_the_proxy_did_not_forward_the_host():
    async with served_shop() as shop:
        objects = serve(shop, pages({}), knows_host=False)
        assert await front_pages.visit(objects, {"metadata": {"name": "web"}}, PUBLIC) == Visit()


async def outcome(statuses, *others, domains=()):
    """Wait for a rollout whose `/` answers with these statuses, and return its error or "".

    The first status is the old version's, and the last one is repeated.
    """
    left, web = [*statuses], service("web", port=8000)

    def application(url, _headers):
        is_known = url == "http://shop.localhost/"
        return ((left.pop(0) if left[1:] else left[0]) if is_known else 400), {}

    async with served_shop(running(), *others) as shop:
        objects = serve(shop, application)
        old, new = made_projects.objects(web), made_projects.objects(web, domains=domains)
        watched = await FrontPages.before(objects, await objects.look(), old, new)
        watch = Watch(objects, Diagnoser(shop.client, "shop", shop), shop.now, print)
        names = ["web", *["db"] * len(others)]
        try:
            await watch.wait(Await(names, names, is_final=True), Live("shop", {}), (), 5, watched)
        except DeployFailed as failure:
            return f"{failure}. {failure.remedy}"
    return ""


@in_virtual_time
async def test_a_front_page_that_changes_from_200_to_400_fails_the_deploy():
    said = await outcome([200, 400])
    assert said.startswith("web answers shop.localhost/ with the status 400, but it worked before")
    assert "--accept-new-answer" in said


@pytest.mark.parametrize("statuses", [[200], [404], [500, 404], [200, 404, 404, 200]])
@in_virtual_time
async def test_a_front_page_that_never_worked_or_fails_only_briefly_does_not_fail_the_deploy(
    statuses,
):
    assert await outcome(statuses) == ""


@in_virtual_time
async def test_a_new_domain_that_the_program_answers_with_400_fails_the_deploy():
    said = await outcome([200], domains=[Domain("a.example", "web", None)])
    assert "answers a.example/ with the status 400" in said


@in_virtual_time
async def test_a_404_on_the_front_page_is_not_reported_while_another_service_is_starting():
    said = await outcome([200, 404], running("db", "db", ready=False))
    assert said.startswith("db did not become ready")
