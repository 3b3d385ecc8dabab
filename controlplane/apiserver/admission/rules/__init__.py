"""Pure checks and calculations that the admission plugins call. They do no I/O."""
