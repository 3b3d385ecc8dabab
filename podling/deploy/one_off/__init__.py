"""`podling project run`: one command in a new pod of a service.

`job` makes the pod's Job and reads its state, `terminal` joins this process's streams to the pod's,
and `session` takes the Job from its creation to its deletion.
"""

from podling.deploy.one_off.job import ONE_OFF
from podling.deploy.one_off.session import run

__all__ = ["ONE_OFF", "run"]
