"""Standard input, output and error of containers: pipes, terminals, log files, attached clients."""
