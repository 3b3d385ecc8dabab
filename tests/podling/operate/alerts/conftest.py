import contextlib

import pytest

from tests.inbox import Inbox


@pytest.fixture
def inbox():
    with contextlib.closing(Inbox()) as made:
        yield made
