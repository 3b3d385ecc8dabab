"""The program that connects an ordinary user's private network to the machine."""
