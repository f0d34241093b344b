"""One module for each benchmark job.

A job names its rows in `ROWS`, measures them in `run`, and renders them as Markdown. `cli.JOBS` has the order in which
jobs run, and `report.markdown` the order of their sections. `page.ROWS` selects the rows of the manual.
"""
