"""Chooses CI's second tier: what needs root, and the most telling slow tests of each subsystem.

CI runs the first tier as an ordinary user, and this one as root. It has every test that
the last run of the first tier skipped, those of `AGAIN_AS_ROOT`, and `CHOSEN`.

An entry there is a file, for all its slow tests, or a file with the beginning of a test's name.
Files run in this order: the longest first, and those with the shortest deadlines after the busy
minutes of the conformance suite. A test joins only if it is steady on a busy machine.
"""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parent
SKIPPED = "podling/skipped"
"""The key in pytest's cache of the tests that the first tier has skipped."""
AGAIN_AS_ROOT = ("tests/e2e/", "tests/node/runtime/", "tests/releases/test_stored_clusters.py")
"""These tests of the first tier pass for every user, but root's nodes run other code for them."""
CHOSEN = """
# Conformance. Its last test waits ten minutes for a compaction.
machines/test_conformance.py::three_nodes_conform

# Beside the real programs of Kubernetes
twin/test_controllers.py::a_sample
twin/nodes/test_nodes.py::all_scenarios
twin/api/test_boundaries.py
twin/api/test_lives.py
twin/api/test_admission.py
twin/api/test_authorization.py
twin/test_rest.py::every_cluster_comes_to_rest[1]
e2e/test_encrypted_etcd.py
e2e/test_store_under_kube_apiserver.py
node/kubelet/csi/test_beside_kubernetes.py

# Drills, which mostly wait
e2e/test_drill_findings.py::a_correct_application
e2e/test_drill_findings.py::a_flaw_gets_its_own_finding[no-reconnect]
e2e/test_drill_findings.py::a_flaw_gets_its_own_finding[cut-off-by-sigterm]
e2e/test_drill_callers.py::a_grpc_client
e2e/test_drill_callers.py::a_dead_connection_shows_after_a_restart_without_traffic[stale]
e2e/test_drill_findings.py::a_flaw_gets_its_own_finding[budget-blocks]
e2e/test_drill_findings.py::values_in_an_empty_dir
e2e/test_drill_command.py::a_user_s_command
e2e/test_drill_command.py::an_ingress_that_answers
e2e/test_drill_command.py::a_check_in_a_pod
e2e/test_drill_command.py::values_that_never
e2e/test_drill_command.py::nodes_with_a_pod
podling/tools/drill/test_drill_faults.py
podling/tools/drill/test_load.py
ui/test_drills.py
e2e/test_node_failure.py::a_killed_kubelet_comes_back

# Containers, and Ubuntu's restricted user namespaces
places/test_first_steps.py::getting_started
places/test_first_steps.py::an_application_passes_a_drill_and_survives_a_killed_node[container-user]
places/test_first_steps.py::both_pytest_fixtures_work[container-user]
places/test_visit.py

# A machine that has servers of its own
places/test_lived_in.py
places/test_language_suites.py
places/test_real_servers.py
machines/test_home_server.py
machines/test_projects.py::a_writable_project_keeps_a_pod_s_files_private_and_shows_every_edit[1234]
machines/test_projects.py::a_task_over_its_memory_limit_is_killed_with_a_warning
e2e/test_pytest_plugin.py::the_summary_names_the_images_for_which_another_program_ran[1]
node/network/test_preflight.py
machines/test_other_servers.py::machines_with_different
machines/test_other_servers.py::a_taken_node_port_host_port_or_ingress_port_is_a_problem[1234

# Nodes that fail alone, link faults, and strict clusters
machines/test_failure_domains.py
machines/test_etcd_partition.py
machines/test_link_faults.py::a_cut_silences_every_way_between_two_nodes_and_no_other[rootless]
machines/test_link_faults.py::a_delay_applies_once_on_every_way[rootless]
machines/test_silent_kill.py::only_clients_with_keepalive_notice[loopback]
machines/test_at_most_one.py
machines/test_strict.py::nothing_is_hidden_until_the_switch_is_turned_off[1235]
machines/test_loopback_sockets.py
machines/test_ping.py
machines/test_firewalls.py::status_and_doctor_notice
node/runtime/shim/sockets/test_pod_sockets.py
node/runtime/shim/sockets/test_receiver.py::established
node/runtime/cri/test_stand_in_rules.py
node/runtime/cri/test_container_images.py::a_directory_in_a_volume_of_the_image
node/runtime/cgroups/test_containers.py

# The store and the controllers under faults, in the simulation
controlplane/raft/exhaustive/test_safety.py::a_mistake
podling/tools/simulate/store/test_seeds.py::floods_commit
podling/tools/simulate/cluster/test_seeds.py::a_scenario_ends_as_it_does_without_faults
podling/tools/simulate/cluster/test_seeds.py::all_scenarios_with_more_seeds[1-jobs]
podling/tools/simulate/cluster/test_seeds.py::all_scenarios_with_more_seeds[1-volumes]
controlplane/controllers/test_aggregated_servers.py::an_autoscaler_scales_to_zero
controlplane/controllers/batch/test_job_loops.py::a_job_whose_start_was_not_recorded

# Several machines
machines/test_guide.py::the_guide_works_as_written[Three machines-1234]
machines/test_joining.py::a_revoked_token
machines/test_joining.py::a_machine_joins_once
machines/test_joining.py::a_node_has_no_power
machines/test_joining.py::a_token_does_not_give
machines/test_faults.py::only_the_larger_side_of_a_cut_accepts_writes
machines/test_mishaps.py::a_recreated_interface
machines/test_faults.py::all_machines_reboot_at_once
machines/test_pod_network.py::pods_reach_pods_and_services_on_other_machines[vxlan]
machines/test_lasting_traffic.py::a_node_serves_in_an_upgrade_and_without_the_api[0]
machines/test_upkeep.py::a_backup_is_restored_on_new_machines
machines/test_restic_guide.py::the_rows_come_back_on_an_empty_machine[1235-True]
machines/test_backup_agent.py::an_agent_reads_and_writes_the_volumes_of_a_later_pod[1234-default]
machines/test_upkeep.py::an_old_export
machines/test_upkeep.py::up_repairs_a_cluster
machines/test_upkeep.py::the_names_of_the_api
machines/test_systemd.py::the_service_has_the_cluster_also_after_down_and_a_reboot[root]
machines/test_systemd.py::pods_outlive_the_supervisor[root]

# Growing out
e2e/test_move_to_etcd.py::a_cluster_moves_to_etcd_and_back
podling/admin/backups/test_etcd_transfer.py
machines/test_add_kubelet.py::the_script_gives

# An ordinary user's cluster
places/test_pod_network.py::each_pod
places/test_pod_network.py::below_another_listener
machines/test_rootless_images.py
machines/test_limits_after_su.py
machines/test_images_on_overlayfs.py::they_are_loaded_pulled_run_saved_and_removed[subordinate]
machines/test_subordinate_ids.py::users_groups_and_owners
machines/test_subordinate_ids.py::a_mapped_command_reads
machines/test_subordinate_ids.py::a_privileged_pod
machines/test_develop_guide.py::an_app_is_edited_debugged_and_then_run_as_an_image[1235]
machines/test_projects.py::credentials_and_the_cluster_stay_hidden_if_the_project_is_the_home[1235]
machines/test_projects.py::the_keys_of_other_clusters_are_hidden_wherever_they_are[1235]
podling/cluster/user_ids/test_subordinate_ids.py
podling/launcher/forking/test_warm_server.py::no_module_keeps
podling/admin/projects/test_project_changes.py::a_pipeline_is_followed_to_its_files
machines/test_rootless_network.py::the_user_reaches_workloads
machines/test_images_and_stand_ins.py::an_existing_cluster_keeps
machines/test_images_and_stand_ins.py::without_namespaces

# macOS, kind, earlier versions of Kubernetes, and the GitHub action
macos/test_commands.py::a_plain_cluster
macos/test_commands.py::two_clusters
macos/test_commands.py::the_store
macos/test_commands.py::simulations
macos/test_commands.py::kind_creates_nothing
macos/test_fixtures.py
e2e/test_kind.py
machines/test_subnets.py::traffic_and_policies_work_in_the_subnets[0]
e2e/test_kubernetes_version.py
machines/test_kubernetes_version.py
machines/test_action.py::later_steps
machines/test_action.py::inputs_never

# Power cuts and storage
e2e/test_power_cuts.py
e2e/test_output_paths.py
e2e/test_csi.py::a_volume_follows_its_pod_past_a_driver_that_hangs

# The store under faults, its membership and its TLS
faults/test_kills.py
faults/test_mixed_releases.py
e2e/test_failover.py::the_manuals_client
faults/test_damage.py
faults/test_full_disk.py
faults/test_partitions.py::cuts_of_one_direction
e2e/test_store_membership.py::members_join_and_leave_while_others_write
e2e/test_store_tls.py::members_and_clients_show_certificates
controlplane/store/etcd/test_rpc_lease.py
e2e/test_replica_failure.py::everything_killed_at_once

# The explorer, previews, lagging watches, and the guard of the developer's cluster
podling/tools/explore/test_command.py::without_it_the_other_two_bugs_are_found
podling/tools/explore/test_command.py::an_interruption_leaves_no_process
podling/tools/explore/test_command.py::nothing_that_a_finding_leaves_has_the_value_of_a_secret
podling/tools/explore/observing/test_history.py::a_restart_that_replaces
podling/tools/explore/observing/test_history.py::an_old_view
podling/tools/explore/planning/test_sample.py::what_stays
podling/tools/explore/trying/test_trials.py::a_correct_operator
podling/tools/explore/trying/test_trials.py::each_of_many_flaws
podling/tools/explore/trying/test_trials.py::one_cause_is_one_finding[option-needs-right
podling/tools/explore/trying/test_trials.py::an_upgrade_keeps_the_data_and_ends_like_a_new_install[-new
podling/tools/judging/test_known_secrets.py
podling/tools/explore/trying/test_trials.py::a_right_that_the_work
podling/tools/explore/trying/test_trials.py::one_cause_is_one_finding[takes-binding
podling/tools/explore/test_surroundings.py::exec_gets
podling/tools/explore/test_explorer.py::a_correct_operator_passes_every_kind_of_fault
e2e/test_preview.py::a_helm_upgrade_then_does_what_was_predicted
e2e/test_preview.py::the_copy_connects_to_nothing
e2e/test_preview.py::secrets_that_are_not_stored_in_the_end_are_hidden_too
e2e/test_preview_endings.py::it_interrupts[node]
e2e/test_default_cluster.py::no_library_reaches
e2e/test_proxy_and_outer_cluster.py::no_client
e2e/test_watch_lag.py::with_a_lag_it_creates_twice

# The guides
docs/test_guides.py::testing_an_operator
docs/test_guides.py::chaos
docs/test_guides.py::the_readme_s_redis
docs/test_guides.py::the_readme_s_service
docs/test_guides.py::fault_injection
docs/test_guides.py::learning

# The API server on a real cluster
e2e/test_aggregation.py::workers_follow_the_length_of_their_queue
e2e/test_grpc_watch.py
controlplane/apiserver/frontends/grpc/test_server.py::a_client_may_ping_every_second
e2e/test_sign_in.py::the_cluster_keeps_its_users
e2e/test_secrets.py::a_cluster_without_its_key_runs_on_and_recovers
e2e/test_api_faults.py::three_replicas_obey_and_count_together
e2e/test_clock.py::a_long_advance_keeps_a_bounded_history

# Nodes and pods
e2e/test_node_restarts.py
e2e/test_graceful_down.py::a_pod_gets_its_hook
e2e/test_rolling_update.py
e2e/test_images.py::a_cluster_runs_only_what_its_image_policy_accepts
e2e/test_streams_after_hangup.py

# Traffic
proxy/http_core/test_streaming.py
proxy/http_core/test_beside_nginx.py
e2e/test_ingress.py::a_rolling_update_fails_no_request
e2e/test_mesh.py::there_is_no_way_around_the_allowed_callers[auto]
e2e/test_network_policy.py::policies_stay_in_force_without_the_node_process_and_can_be_turned_off[a

# The package, the in-memory cluster, upgrades, the page, and the tests themselves
releases/test_packages.py::the_wheel_runs_a_pod
releases/test_packages.py::a_source_without
releases/test_packages.py::a_checkout_without
e2e/test_in_memory.py::the_command_starts_a_cluster
e2e/test_buggy_operator.py::each_planted_bug_is_found
e2e/test_status_problems.py
e2e/test_simultaneous_commands.py
e2e/test_operating.py::up_restarts_old_code_and_keeps_the_pods
releases/test_stored_clusters.py::a_backup_with_a_passphrase_is_restored
ui/test_without_quorum.py
ui/test_traffic.py
ui/test_timeline.py::markup_stays_text_and_secrets_stay_hidden_also_in_the_export
test_leaks.py
test_skips.py
"""
ENTRIES = [line for line in CHOSEN.splitlines() if line and not line.startswith("#")]
LEFT_OUT = re.compile(r"test_failure_domains.*\[(loopback-as-root|private(?!-as-root))")
"""These repeat chosen tests in network modes that are no default. The release check runs them."""


class FirstTier:
    """A pytest plugin that records the skipped tests, so that none of them drops out of CI."""

    def pytest_terminal_summary(self, terminalreporter, config):
        reports = terminalreporter.stats.get("skipped", ())
        if not hasattr(config, "workerinput"):
            config.cache.set(SKIPPED, sorted(report.nodeid for report in reports))


class SecondTier:
    """A pytest plugin that keeps only those tests, and refuses an entry that matches none."""

    def __init__(self, config):
        self._again = (*AGAIN_AS_ROOT, *config.cache.get(SKIPPED, ()))
        named = (*self._again, *(f"tests/{entry}" for entry in ENTRIES))
        self._paths = {ROOT.parent / name.partition("::")[0] for name in named}

    def pytest_ignore_collect(self, collection_path):
        is_unnamed = self._paths.isdisjoint((collection_path, *collection_path.parents))
        return (collection_path.is_file() and is_unnamed) or None

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        slow = [item for item in items if item.get_closest_marker("slow")]
        slow = [item for item in slow if not LEFT_OUT.search(item.nodeid)]
        fast = [item for item in items if not item.get_closest_marker("slow")]
        chosen = []
        for entry in ENTRIES:
            beginning = "tests/" + entry.replace("::", "::test_")
            found = [item for item in slow if item.nodeid.startswith(beginning)]
            if not found:
                raise pytest.UsageError(f"no slow test matches {entry} in tests/second_tier.py")
            chosen += found
        chosen += [item for item in fast if item.nodeid.startswith(self._again)]
        # The tests of a file keep their order, because the last may use up a shared cluster.
        files = list(dict.fromkeys(item.path for item in chosen))
        kept = set(chosen)
        items[:] = sorted(filter(kept.__contains__, items), key=lambda item: files.index(item.path))
