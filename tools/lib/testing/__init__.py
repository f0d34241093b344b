"""The test runner behind tools/test, tools/dev-test and Tests/System/run."""
