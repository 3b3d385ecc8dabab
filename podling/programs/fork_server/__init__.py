"""The program of the fork server, which imports the other programs and forks their processes."""
