import pytest

from tests.places.visit import obstacle


@pytest.fixture(autouse=True)
def _places():
    if problem := obstacle():
        pytest.skip(problem)
