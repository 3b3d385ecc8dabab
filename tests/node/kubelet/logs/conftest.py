from tests.node.kubelet.volumes.conftest import no_umask

__all__ = ["no_umask"]
