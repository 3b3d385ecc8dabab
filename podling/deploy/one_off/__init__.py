"""`podling project run`: runs one command in a new pod of a service.

`job` makes the pod's Job and reads its state, `terminal` connects this process's standard streams
to the pod's, and `session` creates the Job, waits for it and deletes it. `queries` runs
commands whose output a deploy needs, and `database_clients` gives `psql` its login.
"""

from podling.deploy.one_off.session import run

__all__ = ["run"]
