"""The command line, with a package for each section of the help.

    running/     run a cluster and its applications
    testing/     test and inject faults
    operating/   operate machines
    components/  run one component in the foreground
    shared/      the options and output that several of those use

The modules beside them are entry points, which scripts and running processes name.

This package holds options and output. The work itself is in `podling.launcher`, `podling.deploy`
and `podling.operate`, so that tests and the pytest plugin can do it without a terminal.
"""
