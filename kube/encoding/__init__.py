"""Strict, bounded encoders and decoders for JSON, YAML, protobuf and watch events. Pure."""
