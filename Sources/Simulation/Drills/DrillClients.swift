import Workloads

/// The connections of ``Drills``. They send only what they are told, and keep their replies.
final class DrillClients: FamilyWorkload {
    static let numbers = baseClientCount..<baseClientCount + 5

    var now: UInt64 = 0
    var effects: [Workload.Effect] = []
    var burstUntil: UInt64 = 0
    private(set) var counts = OperationCounts()
    /// By client; `nil` while it isn't connected.
    private var readers = [ReplyReader?](repeating: nil, count: DrillClients.numbers.upperBound)

    func isConnected(_ number: Int) -> Bool { readers[number] != nil }

    func takeReply(of number: Int) -> Reply? {
        guard let reply = try? readers[number]?.next() else { return nil }
        if case .error = reply { counts.refusedAttempts += 1 } else { counts.done += 1 }
        return reply
    }

    func wake(_ number: Int, token: UInt64) {}

    func connected(_ number: Int) { readers[number] = ReplyReader() }

    func received(_ number: Int, _ bytes: [UInt8]) { readers[number]?.feed(bytes) }

    func closed(_ number: Int) { readers[number] = nil }
}
