"""Reads the protocol description in proto/spec and writes the files that follow from it. See ../README.md."""
