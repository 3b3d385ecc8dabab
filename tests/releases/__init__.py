"""The two promises to users of a release: their programs keep working, and their data opens.

Each release has a directory here, which `record.py` writes with that release's own code.
"""

from pathlib import Path

RELEASES = {path.parent.name: path.parent for path in Path(__file__).parent.glob("*/surface.txt")}
"""The commit of a release -> its directory."""
