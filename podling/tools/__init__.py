"""The tools that test and explore with a cluster. Nothing that runs a cluster imports them.

    explore/      `podling explore` searches for an operator's bugs
    drill/        `podling chaos drill` puts an application through faults
    chaos/        `podling chaos run` checks the cluster itself under faults
    preview/      `podling preview` shows what a change would do
    ui/           `podling ui` serves the live page
    conformance/  `podling conformance` runs the conformance tests
    simulate/     `podling simulate` runs components on virtual time
    kind/         `podling kind` makes test clusters from kind's configuration
    harness/      the temporary clusters of the pytest fixtures, the explorer and previews
    judging/      the commands, scenario files and reports that several tools share

`podling.cli` has their command lines, and `podling.controls` what they need inside the cluster.
"""
