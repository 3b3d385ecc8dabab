"""What one run does to the operator: a fault, a change of the spec, or an ordinary trial."""
