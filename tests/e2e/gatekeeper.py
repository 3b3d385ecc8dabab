"""A kopf operator with admission webhooks for the Greetings that are labeled `guarded`.

It registers them itself, and serves them with the certificate in the directory `$CERTIFICATES`.
"""

import os
from pathlib import Path
from typing import Any

import kopf

KIND = ("test.podling.dev", "v1", "greetings")
GUARDED = {"guarded": kopf.PRESENT}


@kopf.on.startup()
def serve(settings: kopf.OperatorSettings, **_: Any) -> None:
    folder = Path(os.environ["CERTIFICATES"])
    settings.admission.managed = "gatekeeper.test.podling.dev"
    settings.admission.server = kopf.WebhookServer(
        addr="127.0.0.1",
        cafile=folder / "ca.crt",
        certfile=folder / "server.crt",
        pkeyfile=folder / "server.key",
    )


@kopf.on.mutate(*KIND, labels=GUARDED, operations=["CREATE"])
def default(spec: kopf.Spec, patch: kopf.Patch, **_: Any) -> None:
    if "name" not in spec:
        patch.spec["name"] = "stranger"


@kopf.on.validate(*KIND, labels=GUARDED)
def check(spec: kopf.Spec, **_: Any) -> None:
    if spec["name"] == "Mallory":
        raise kopf.AdmissionError("we do not greet Mallory", code=403)
