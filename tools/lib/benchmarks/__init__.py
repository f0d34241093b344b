"""The implementation of tools/bench. Its modules need Tests/System on the import path."""
