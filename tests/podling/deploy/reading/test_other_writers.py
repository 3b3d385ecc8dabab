"""What a deploy trusts of a release that another user of the project has recorded."""

import pytest

from podling.deploy.model import ProjectError
from podling.deploy.one_off import job
from podling.deploy.reading.folder import Past
from podling.deploy.settings import Settings
from podling.kube.objects.project_users import CONFINED
from tests.podling.deploy.reading.folders import Read

FILES = {"Procfile": "web: true", ".env": "A=usual", "other.env": "A=secret"}
CI = "system:serviceaccount:podling-users:shop.ci"


def test_an_env_file_that_another_account_chose_is_read_only_if_named_with_the_option(tmp_path):
    def value(file, other_writer, **choices):
        past = Past(Settings(file), other_writer=other_writer)
        return Read(tmp_path, FILES, past, **choices).values()["A"]

    with pytest.raises(ProjectError, match=r"^ci has deployed it with the variables of other\.env"):
        value("other.env", CI)
    assert value(".env", CI) == "usual"
    assert value("other.env", CI, env_file="other.env") == value("other.env", "") == "secret"


def test_a_one_off_pod_inherits_the_annotation_that_restricts_its_service_s_privileges(tmp_path):
    workload = Read(tmp_path, FILES).objects["Deployment/web"]
    workload["spec"]["template"]["metadata"]["annotations"] = {CONFINED: "always"}
    made = job.manifest(workload, ["true"], 1, is_terminal=False)
    assert made["spec"]["template"]["metadata"]["annotations"][CONFINED] == "always"
