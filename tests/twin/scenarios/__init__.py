"""The written scenarios. `tests.twin.steps` explains their form."""

import importlib
import pkgutil

from tests.twin.steps import Scenario


def written():
    names = (f"{__name__}.{module.name}" for module in pkgutil.iter_modules(__path__))
    values = (value for name in names for value in vars(importlib.import_module(name)).values())
    return [value for value in values if isinstance(value, Scenario)]
