"""Jobs that are declared by kind. docs/kinds.md describes their stored form."""
