"""Persistence options of the Redis and Valkey servers that Martlet is compared with."""
EVERYSEC = ("--appendonly", "yes", "--appendfsync", "everysec")
ALWAYS = ("--appendonly", "yes", "--appendfsync", "always")
