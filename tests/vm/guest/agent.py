#!/usr/bin/python3
"""Runs in the virtual machine: reads commands from a virtio port, and replies with their output."""

import json
import subprocess
import tempfile
from pathlib import Path

with open(next(Path("/dev").glob("vport*")), "r+b", buffering=0) as port:
    port.write(b'"ready"\n')
    for line in port:
        request = json.loads(line)
        # Not a pipe, which the processes that a command leaves running would keep open.
        with tempfile.TemporaryFile() as output:
            shell = ["runuser", "--login", request["user"], "-c", request["command"]]
            if request["user"] == "root":  # A login takes seconds here.
                shell = ["bash", "-c", request["command"]]
            status = subprocess.call(shell, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            output.seek(0)
            text = output.read().decode(errors="replace")[-4000:]
        port.write(json.dumps([status, text]).encode() + b"\n")
