"""`podling down` stops the alert process, so that the shutdown raises no alert."""

import os
import signal
import subprocess

from podling.cluster.layout import Layout
from podling.launcher.forking import alert_process, process_lock


def test_the_alert_process_is_killed_and_cannot_restart_while_the_cluster_stops(tmp_path):
    (layout := Layout(tmp_path)).create()
    with alert_process.silenced(layout):
        assert not layout.busy(alert_process.NAME).exists()
    lock = process_lock.take(layout.busy(alert_process.NAME))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[lock]) as sender:
        process_lock.name_holder(lock, process_lock.Holder(sender.pid, None))
        os.close(lock)
        with alert_process.silenced(layout):
            assert sender.wait(30) == -signal.SIGKILL
            alert_process.start(layout)
            assert not alert_process.is_running(layout)
