"""The programs that connect an ordinary user's private network to the machine, and break links."""
