"""The gRPC transport between members: streams, caller checks, versions and snapshot transfers."""
