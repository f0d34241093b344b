"""Job queues and messaging libraries with default settings under node failures, for tools/failover and test_proxy_libraries.py."""
