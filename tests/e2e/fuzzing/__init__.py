"""What schemathesis is given. It runs in a virtual environment of its own, without Podling."""
