"""The test runner behind tools/test and Tests/System/run."""
