/// The clients that only one family of seeds has. Their numbers follow those of ``Workload``.
package protocol FamilyWorkload: AnyObject {
    /// The virtual time, which the world sets before it tells of an event.
    var now: UInt64 { get set }
    /// What the world must do; it takes them after each event.
    var effects: [Workload.Effect] { get set }
    /// Until when the clients send more.
    var burstUntil: UInt64 { get set }

    func wake(_ number: Int, token: UInt64)
    func connected(_ number: Int)
    func received(_ number: Int, _ bytes: [UInt8])
    /// The connection is gone, or could not be made.
    func closed(_ number: Int)
}

/// How many clients ``Workload`` has in a simulation.
package let baseClientCount = 8
