"""What a test asks about the clients of its cluster."""

import json

import pytest
import yaml

from podling.cluster.client_activity import NotQuiet, Rbac, wait_until_quiet
from podling.cluster.clients.admin_client import AdminClient


def test_a_cluster_that_is_not_quiet_names_what_is_busy(served):
    api = AdminClient.of(served.layout)
    served.front.answers["POST /podling/v1/quiet"] = 200, {"quiet": True}
    wait_until_quiet(api, 1, 5, "shop", "leases")
    wish = json.loads(served.front.requests[0].body)
    assert wish == {"seconds": 1, "timeoutSeconds": 5, "namespace": "shop", "ignore": ["leases"]}
    busy = {"quiet": False, "message": "web changes", "busy": [{"name": "web"}]}
    served.front.answers["POST /podling/v1/quiet"] = 200, busy
    with pytest.raises(NotQuiet, match="web changes") as caught:
        wait_until_quiet(api, 1, 5, "", ())
    assert caught.value.busy == busy["busy"]


def test_suggested_roles_can_be_applied_as_yaml(served):
    objects = [{"kind": "Role"}, {"kind": "RoleBinding"}]
    served.front.answers["GET /podling/v1/rbac"] = 200, {"items": objects, "warnings": ["denied"]}
    served.front.answers["DELETE /podling/v1/rbac"] = 200, {}
    rbac = Rbac(AdminClient.of(served.layout))
    found = rbac.suggest("a&b", user_agent="shop", cluster_wide=True, include_denied=True)
    assert list(yaml.safe_load_all(found.yaml)) == objects and found.warnings == ["denied"]
    rbac.forget("a&b")
    suggesting, forgetting = (each.query for each in served.front.requests)
    flags = {"clusterWide": "True", "resourceNames": "False", "includeDenied": "True"}
    assert suggesting == {"user": "a&b", "userAgent": "shop", **flags}
    assert forgetting == {"user": "a&b"}
