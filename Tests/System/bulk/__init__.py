"""Bulk operations of unmodified libraries, for test_bulk_libraries.py.

A case is a function of an empty server and an item count. It fills the server, makes the bulk call inside `server.observe()`,
and asserts the result. Anything that it returns must be equal on Redis and Martlet.
"""
