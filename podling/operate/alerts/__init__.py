"""Sends an alert to webhooks when a problem that `podling status` finds has lasted for a while, and
again when it is resolved.

    check_results  the troubles that one run of the checks has found; pure
    notifier       decides which webhook gets which message, and when; pure
    messages       the JSON that a webhook gets; pure
    records        the stored formats, and where they are kept
    delivery       calls a webhook
    watcher        the process that does all this, on each machine with a replica

Only a cluster with a webhook runs that process (`launcher.forking.alert_process`).
"""
