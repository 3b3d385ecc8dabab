#!/usr/bin/env python3
"""Send the same manifests to two API servers and print where their responses differ.

Every object is created and applied as a dry run. The servers agree if both reject it, or if both
return the same value in every field, including managedFields. Namespaces, their default
ServiceAccounts and CRDs are really created, so use disposable servers.
"""

import argparse
import asyncio
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.twin.api.manifests import compare, read_objects


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kubeconfigs", nargs=2, type=Path, metavar="KUBECONFIG")
    parser.add_argument("manifests", type=Path, help="a directory of YAML files")
    parser.add_argument("--ignore", default="$^", metavar="REGEX", help="paths that may differ")
    options = parser.parse_args()
    objects = read_objects(options.manifests)
    return 0 if asyncio.run(compare(options.kubeconfigs, objects, options.ignore)) else 1


if __name__ == "__main__":
    raise SystemExit(main())
