from tests.podling.deploy.dependencies.conftest import cache

__all__ = ["cache"]
