"""`podling kubeconfig` for the users of projects."""

import pytest
import yaml
from click.testing import CliRunner

from podling.cli.main import main
from podling.cluster.identity import credentials, kubeconfigs
from podling.kube import kinds
from podling.kube.client import kubeconfig
from tests.podling.cluster.fixtures import home, served
from tests.podling.cluster.served import node

__all__ = ["home", "served"]
CI = "--project shop --user ci"


@pytest.fixture
def run(served):
    layout, cluster = served.layout, served.cluster
    access = credentials.administrator_access(layout, cluster)
    kubeconfigs.write(layout.kubeconfig, cluster.api_url, access)
    return lambda options: CliRunner().invoke(main, f"--dir {layout.root} kubeconfig {options}")


@pytest.mark.ci
def test_a_user_is_made_listed_and_revoked(served, run, tmp_path):
    served.grow(replicas=3)
    made = run(CI)
    assert made.exit_code == 0, made.output
    (path := tmp_path / "shop.kubeconfig").write_text(made.stdout)
    config = kubeconfig.load(path)
    assert {config.server, *config.other_servers} == {it.api_url for it in served.cluster.replicas}
    assert config.token and not config.key
    assert {it["context"]["namespace"] for it in yaml.safe_load(made.stdout)["contexts"]} == {
        "shop"
    }

    served.api.add(kinds.NODE, node("a", labels={"podling.io/isolation": "process"}))
    refused = run("--project blog --user jane")
    assert (refused.stdout, "--without-isolation" in refused.stderr) == ("", True)
    other = run("--project blog --user jane --without-isolation --ttl 1h")
    assert "jane can take the cluster over" in other.stderr
    _, blog, shop = map(str.split, run("--list").stdout.splitlines())
    assert (blog[:2], shop[:2], blog[2:] < shop[2:]) == (["blog", "jane"], ["shop", "ci"], True)
    assert f"ci can deploy shop until {shop[2]};" in made.stderr

    assert run(f"{CI} --revoke").exit_code == 0
    assert "there are no users" in run("--list --project shop").stderr
    served.front.close()
    assert "start it with: podling up" in run("--list").stderr


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        *((it, "needs both") for it in ("--project a", "--user a", "--revoke", "--ttl 1h")),
        ("--project '' --user ''", "needs both"),
        ("--without-isolation", "needs both"),
        (f"{CI} --merge", "only for an administrator's"),
        ("--list --merge", "only for an administrator's"),
        (f"{CI} --list", "--list takes only"),
        ("--list --ttl 1h", "--list takes only"),
        (f"{CI} --revoke --ttl 1h", "--revoke takes only"),
        (f"{CI} --ttl 9m", "--ttl"),
    ],
)
def test_options_that_do_not_fit_never_print_an_administrator_s(tmp_path, options, problem):
    result = CliRunner().invoke(main, f"--dir {tmp_path} kubeconfig {options}")
    assert (result.exit_code, problem in result.output) == (2, True), result.output
