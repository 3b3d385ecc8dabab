"""The main path of a production cluster, in three stories on three machines of an ordinary user.

They share this file so that a parallel run tells one at a time. Its long timeout makes it begin
first, beside the conformance tests, which mostly wait.
"""

import pytest

from tests.machines.database import HAS_PROGRAMS
from tests.machines.lan import ROOTLESS, Lan
from tests.machines.stories import go_live, lost_machine, upgrade

pytestmark = [
    pytest.mark.ci_root,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(not HAS_PROGRAMS, reason="this needs restic and postgresql"),
    pytest.mark.parametrize("lan", [ROOTLESS], indirect=True),
]


def test_a_site_goes_live_and_is_looked_after_from_a_laptop(lan: Lan) -> None:
    with go_live.prepared(lan) as story:
        story.follow_the_guide()
        story.every_machine_serves_the_site_with_https()
        story.the_data_has_a_copy_and_a_backup()
        story.the_test_alert_and_a_heartbeat_have_arrived()
        story.an_unchanged_folder_replaces_no_pod()
        story.an_edit_is_deployed_at_the_same_domain()
        story.a_bad_edit_fails_and_the_site_stays_up()
        story.a_rollback_brings_back_the_code_and_leaves_the_data()
        story.the_log_of_the_bad_edit_is_still_there()
        story.a_restore_undoes_a_later_order()
        story.the_kubeconfig_is_good_for_nothing_else()
        story.a_revoked_user_is_locked_out_and_the_site_stays_up()


def test_a_database_outlives_moves_a_lost_machine_and_the_loss_of_all(lan: Lan) -> None:
    with lost_machine.prepared(lan) as story:
        story.a_drain_takes_the_volume_along_and_loses_nothing()
        story.a_move_loses_nothing()
        story.a_backup_is_made_on_another_machine()
        story.a_deployed_database_on_the_same_machine_gets_a_standby()
        story.that_database_fails_over_by_itself_when_the_power_is_cut()
        story.the_other_volume_waits_for_its_machine()
        story.a_recovery_loses_no_more_than_it_says()
        story.the_machine_joins_again_and_its_old_files_are_set_aside()
        story.the_backup_replaces_the_volume()
        story.the_backup_restores_the_cluster_after_the_loss_of_all_machines()


def test_the_last_release_is_upgraded_under_load(lan: Lan) -> None:
    story = upgrade.Story(lan)
    story.the_first_machine_keeps_a_pod_from_the_release_before_the_last()
    story.the_last_release_runs_a_project_on_three_machines()
    with story.customers.ordering():
        story.the_machines_are_upgraded_in_the_order_of_the_plan()
    story.no_request_has_failed_and_no_order_is_lost()
    story.the_oldest_shim_still_starts_enters_and_stops_pods()
    story.the_project_takes_an_edit_and_goes_back_to_its_old_release()
    story.the_volume_moves_to_the_machine_of_its_copy()
    story.no_request_has_failed_and_no_order_is_lost()
