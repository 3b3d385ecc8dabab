"""What the machine agent does with volumes, and the clients that ask it to."""
