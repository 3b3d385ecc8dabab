"""`python -m podling`: the command line, where the script `podling` is not on the path."""

from podling.cli.main import main

main(prog_name="podling")
