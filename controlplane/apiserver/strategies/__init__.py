"""The strategies: the defaults, preparation and validation that are specific to each kind.

There is a package for each API area, and a file for each kind or small family of kinds. Each
implements `strategy.Strategy`; the registry calls the steps in a fixed order. Everything here is
pure, without clock, randomness or store. Rules that need other objects belong in `admission` or
`allocators`.
"""

from podling.controlplane.apiserver.strategies.built_in import (
    STRATEGIES,
    StrategyConfig,
    build_strategies,
)

__all__ = ["STRATEGIES", "StrategyConfig", "build_strategies"]
