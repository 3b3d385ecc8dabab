"""Connects users' programs to the gRPC API of a cluster.

    with grpc_channel() as channel:
        print(ClusterStub(channel).Status(StatusRequest()).leader)

This package makes channels and nothing else. The generated stubs are the client library.
"""

from podling.connect.access import ChannelError
from podling.connect.channels import grpc_channel

__all__ = ["ChannelError", "grpc_channel"]
