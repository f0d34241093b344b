/// What `martlet` must know of `martlet-testkit`, the program with the simulator and the workloads.
package enum TestkitInterface {
    package static let programName = "martlet-testkit"
    package static let simulateAbstract = "Run seeds of the deterministic simulator."
    package static let workloadAbstract =
        "Run the simulator's workload against a real cluster, and check its consistency."
    /// The environment variable in which `martlet` passes its version and commit.
    package static let callerVariable = "TESTKIT_CALLER_VERSION"
}
