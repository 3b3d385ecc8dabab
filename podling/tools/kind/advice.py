"""Rewords the advice in the launcher's messages for those who called `kind`. Pure."""

import re
import shlex
from pathlib import Path

_OTHERWISE = {
    r"(another|cluster with) --dir": r"\1 --name",
    r"make the cluster with --network loopback": "leave out podSubnet and serviceSubnet",
    r"namespaces and --strict": "namespaces and strict mode",
    r"; name a /16 with --network": "",
    r"give it one with --name": "tag it, and use that tag instead of its ID",
    r"^--(?=[a-z-]+: )": "",
}


def reworded(message: str, root: Path) -> str:
    """Replace the flags that `kind` lacks, and aim Podling's commands at the cluster in `root`."""
    for pattern, replacement in _OTHERWISE.items():
        message = re.sub(pattern, replacement, message)
    aimed = f"podling --dir {shlex.quote(str(root))} "
    return re.sub(
        r"(?<![\w./-])podling (?=(up|down|backup|status|logs|image)\b)", lambda _: aimed, message
    )
