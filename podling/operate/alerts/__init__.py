"""Tells webhooks when `podling status` has found something wrong for a while, and when it is right.

    examination  what one run of the checks means for alerts; pure
    notifier     decides who is told what, and when; pure
    messages     the JSON that a webhook gets; pure
    records      the stored formats, and where they are kept
    delivery     calls a webhook
    watcher      the process that does all this, on each machine with a replica

Only a cluster with a webhook runs that process (`launcher.forking.alert_process`).
"""
