from tests.node.kubelet.volumes.conftest import known_umask

__all__ = ["known_umask"]
