"""Programs that run one component alone, with the flags of its upstream counterpart."""
