"""Explorations of variants of examples/buggy-operator, through the pytest fixture."""

import pytest

from tests.podling.tools.explore.variants import create, failure_of, move


@pytest.mark.ci_root
def test_a_correct_operator_passes_every_kind_of_fault_despite_its_random_names(explore):
    report = explore(
        """
        CA = sites.ROUTES + "/kube-root-ca.crt"

        def with_worker(site):
            reconcile(site)
            path = "/api/v1/namespaces/default/configmaps"
            if not site.is_deleted and not sites.request("GET", path + "?labelSelector=w")["items"]:
                metadata = {"name": f"worker-{random.getrandbits(40):x}", "labels": {"w": ""}}
                sites.request("POST", path, {"metadata": metadata})
            if "seen" not in (found := sites.request("GET", CA))["metadata"].get("labels", ()):
                found["metadata"]["labels"] = {"seen": ""}
                sites.request("PUT", CA, found)

        sites.run(with_worker)
        """,
        only=[
            "*worker*",
            "1:conflict:*",
            "1:stale-watch:sites*",
            "2:outage:step",
            "2:broken-watch:step",
        ],
        patience=10,
    )
    assert not report.races
    assert not report.skipped
    assert len({each.fault for each in report.passed}) == 7
    assert "1:crash:create:configmaps:default/worker-*:1" in [each.id for each in report.passed]


@pytest.mark.release
def test_an_operator_that_relies_on_events_is_found_out_by_a_broken_watch(explore):
    text = failure_of(
        explore,
        """
        while True:
            for event in sites.call("GET", f"/apis/{sites.API_VERSION}/sites?watch=true"):
                if event["type"] == "ADDED":
                    sites.Site("default", "shop").create_route()
                elif event["type"] == "DELETED":
                    sites.request("DELETE", f"{sites.ROUTES}/default.shop")
        """,
        only=["2:broken-watch:step", "2:outage:step"],
    )
    assert text.startswith("Finding 1: ConfigMap gateway/default.shop is left over\n")
    assert "In step 2 (delete), the operator is down, and restarts afterwards." in text
    assert "omitted: delete configmaps gateway/default.shop" in text
    assert "Also by:  2:broken-watch:step\n" in text
    assert "Repeat:   pytest tests/podling/tools/explore/test_explorer.py::test_an_operator" in text


@pytest.mark.release
def test_an_operator_that_trusts_its_cache_is_found_out_by_a_stale_watch(explore):
    text = failure_of(
        explore,
        """
        import threading
        seen, PATH = [], "/api/v1/namespaces/default/secrets"
        threading.Thread(target=seen.extend, args=[sites.call("GET", PATH + "?watch=true")]).start()

        def once(site):
            while not seen:
                site.create_secret(generateName="shop-")
                time.sleep(0.7)

        sites.run(once)
        """,
        [create],
        only=["1:stale-watch:secrets"],
        settle=2,
    )
    assert "the operator's watch of secrets lags behind" in text
    assert "Secret default/shop-* (no. 2) is left over" in text


@pytest.mark.release
def test_a_write_that_is_never_repeated_is_named_with_the_field_that_it_leaves_old(explore):
    text = failure_of(
        explore,
        """
        def careless(site):
            site.create_route()
            with sites.tolerating(500):
                sites.request("PATCH", f"{sites.ROUTES}/default.shop", {"data": site.spec})

        sites.run(careless)
        """,
        [create, move],
        only=["2:error:*"],
    )
    assert "fails with 500. The operator never makes it again." in text
    assert 'data.host is still "shop.example.com" instead of "store.example.com"' in text


@pytest.mark.release
def test_an_operator_that_backs_off_for_long_is_waited_for(explore):
    program = "sites.RETRY_SECONDS = 12\nsites.run(reconcile)"
    only = ["1:error:create:secrets*", "1:lost-response:create:secrets*"]
    assert len(explore(program, [create], only=only, patience=None, parallel=1).passed) == 2


@pytest.mark.release
def test_a_bug_behind_a_long_back_off_is_found_although_the_first_try_was_hasty(explore):
    program = """
        def twice(site):
            if not site.status:
                name = site.create_secret(generateName="shop-")
                site.create_route()
                site.set_status(secretName=name)

        sites.RETRY_SECONDS = 12
        sites.run(twice)
        """
    only = ["1:lost-response:create:secrets*", "1:error:*"]
    text = failure_of(explore, program, [create], only=only, patience=None)
    assert text.startswith("Finding 1: Secret default/shop-* (no. 2) is left over\n")
    assert "  1:lost-response:create:secrets:default/shop-*:1\n" in text


@pytest.mark.release
def test_a_step_that_gives_up_during_a_back_off_is_no_finding(explore):
    def create_and_wait(cluster):
        create(cluster)
        cluster.wait_for("site/shop", lambda site: site["status"], timeout=10)
        cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "done"}})

    program = "sites.RETRY_SECONDS = 12\nsites.run(reconcile)"
    report = explore(program, [create_and_wait], only=["1:error:create:secrets*"], patience=15)
    assert len(report.passed) == 1


@pytest.mark.release
def test_a_slow_start_uses_up_no_patience(explore):
    program = """
        time.sleep(7)
        sites.request("GET", sites.ROUTES)
        time.sleep(0.5)
        sites.run(reconcile)
        """
    assert (
        len(explore(program, [create], only=["1:crash:create:configmaps*"], settle=3).passed) == 1
    )


@pytest.mark.release
def test_a_pause_as_long_as_the_settle_time_hides_no_write(explore):
    program = """
        def pausing(site):
            site.create_route()
            time.sleep(4)  # The settle time, and a moment to go on.
            site.set_status(secretName="none")

        sites.run(pausing)
        """
    report = explore(program, [create], only=["1:error:*status*"], settle=3, patience=10)
    assert len(report.passed) == 1


@pytest.mark.release
def test_a_heartbeat_hides_no_finding_not_even_one_about_endpoints(explore):
    program = """
        def beating(site):
            if not site.has_finalizer:
                site.set_finalizer(present=True)
                path = "/api/v1/namespaces/default/endpoints"
                sites.request("POST", path, {"metadata": {"name": "shop"}})
            time.sleep(2.5 * bool(site.status))
            site.set_status(lastReconciled=str(time.time()))

        sites.run(beating)
        """
    text = failure_of(explore, program, [create], only=["1:crash:patch:sites*dev:*"], patience=4)
    assert text.startswith("Finding 1: Endpoints default/shop is missing\n")


@pytest.mark.release
def test_a_conflict_comes_with_an_event_and_an_exit_after_a_fault_with_a_restart(explore):
    program = """
        for event in sites.call("GET", f"/apis/{sites.API_VERSION}/sites?watch=true"):
            site = event["object"]
            with sites.tolerating(409):
                if "status" not in site:
                    path = f"/apis/{sites.API_VERSION}/namespaces/default/sites/shop/status"
                    sites.request("PUT", path, site | {"status": {"secretName": "none"}})
        """
    only = ["1:conflict:*", "1:error:*"]
    assert len(explore(program, [create], only=only, patience=10).passed) == 2


@pytest.mark.release
def test_the_values_of_a_secret_are_compared_but_never_shown(explore):
    def install_secret(cluster):
        cluster.kubectl(
            "create", "secret", "generic", "key", "--from-literal=a=x", "--from-literal=b=y"
        )

    program = """
        def once(site):
            if not site.has_finalizer:
                site.set_finalizer(present=True)
                data = {"a": "hunter2"}
                patch = {"metadata": {"annotations": {"copy": str(data)}}, "stringData": data}
                sites.request("PATCH", "/api/v1/namespaces/default/secrets/key", patch)

        sites.run(once)
        """
    text = failure_of(explore, program, [create], setup=[install_secret], only=["1:crash:*sites*"])
    assert text.startswith("Finding 1: Secret default/key: data.a is still the old value\n")
    assert "metadata.annotations.copy is absent" in text
    assert [each for each in ("hunter2", "aHVudGVyMg", "data.b") if each in text] == []


@pytest.mark.release
def test_a_difference_between_runs_without_faults_is_a_race_and_no_finding(explore, tmp_path):
    program = f"""
        try:
            os.mkdir({str(tmp_path / "first")!r})
            name = "first"
        except FileExistsError:
            name = "later"
        sites.run(lambda site: site.set_status(secretName=name))
        """
    report = explore(program, [create], only=["1:crash:*"])
    assert [(step, each.place.path) for step, each in report.races] == [
        (1, ("status", "secretName"))
    ]
    assert len(report.passed) == 1


@pytest.mark.release
def test_a_finding_needs_a_run_without_the_fault_that_reaches_its_step(explore, tmp_path):
    starts = tmp_path / "starts"

    def create_unless_in_a_control(cluster):
        # After three runs without faults and the first try, repeats and controls take turns.
        with starts.open("a") as file:
            file.write(".")
            number = file.tell()
        assert number <= 4 or number % 2
        create(cluster)

    program = """
        def leaking(site):
            site.create_route()
            if site.spec["host"].startswith("store") and not site.status:
                site.set_status(secretName=site.create_secret(generateName="shop-"))

        sites.run(leaking)
        """
    steps, only = [create_unless_in_a_control, move], ["2:lost-response:create:secrets*"]
    text = failure_of(explore, program, steps, only=only, parallel=1)
    assert text.startswith("Differences that no repeat has confirmed:\n  2:lost-response:")


@pytest.mark.release
def test_without_a_service_account_the_operator_is_a_user_of_its_own(podling_explore):
    operator = """
        while true; do
            kubectl get sites -o name | grep -q shop && kubectl create configmap made
            sleep 1
        done
        """
    report = podling_explore(operator, [create], only=["*:crash:*"])
    assert [each.id for each in report.passed] == ["1:crash:create:configmaps:default/made:1"]


@pytest.mark.release
def test_an_operator_with_a_fixed_port_runs_alone(explore):
    program = """
        import socket
        server = socket.socket(socket.AF_UNIX)
        server.bind("\\0" + sys.argv[0][-90:])
        sites.run(reconcile)
        """
    report = explore(program, [create], only=["1:lost-response:create:secrets*"])
    assert len(report.passed) == 1
    assert "the runs took turns" in report.notes[0]


@pytest.mark.release
def test_a_schedule_is_found_among_thousands_of_writes(explore):
    program = """
        import subprocess

        def many(site):
            head = {"apiVersion": "v1", "kind": "ConfigMap"}
            items = [head | {"metadata": {"name": f"r{number}"}} for number in range(1000)]
            if not site.status:
                manifests = "".join(map(json.dumps, items)).encode()
                subprocess.run(["kubectl", "create", "--validate=false", "-f-"], input=manifests)
                site.set_status(secretName="none")

        sites.run(many)
        """
    report = explore(program, [create], only=["1:lost-response:*/r999:1"], timeout=300, patience=30)
    assert (report.writes, len(report.passed)) == (1001, 1)


@pytest.mark.release
def test_the_budget_ends_even_an_operator_that_spins(explore):
    text = failure_of(explore, "while True: pass", budget=3)
    assert text.startswith("Could not judge: the budget ended during the runs without faults")


@pytest.mark.release
def test_a_write_that_is_refused_without_any_fault_gets_a_warning(explore):
    program = """
        def invalid(site):
            with sites.tolerating(422):
                site.create_secret(name="NOT VALID")
            site.create_route()

        sites.run(invalid)
        """
    (note,) = explore(program, [create], only=["1:crash:*"]).notes
    assert "`create secrets` was refused with status 422" in note


def hang(cluster):
    cluster.wait_for("site/never", timeout=600)


@pytest.mark.release
@pytest.mark.parametrize(
    ("program", "step", "message"),
    [
        (
            "sys.exit('no licence')",
            create,
            "exits with status 1\n\nThe operator's log ends with:\nno",
        ),
        ("time.sleep(600)", create, "the operator never lists or watches anything"),
        ("sites.run(reconcile)", "echo oops; false", "(echo oops; false), the step fails\noops"),
        ("sites.run(reconcile)", move, 'sites.example.podling.dev "shop" not found'),
        ("sites.run(reconcile)", "sleep 600", "step 1 (sleep 600), the step does not end"),
        ("sites.run(reconcile)", hang, "step 1 (hang), the step does not end"),
        ("sites.run(print)", create, "the operator has changed no object in any step"),
    ],
)
def test_a_scenario_that_does_not_work_is_not_judged(explore, program, step, message):
    text = failure_of(explore, program, [step], timeout=4)
    assert text.startswith("Could not judge: without any fault")
    assert message in text
