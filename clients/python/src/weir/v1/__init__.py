"""Generated from the protos by `scripts/clients generate`."""
