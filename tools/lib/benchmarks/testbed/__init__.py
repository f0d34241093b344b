"""Servers in a network namespace each, for the rows that count packets or delay them."""
