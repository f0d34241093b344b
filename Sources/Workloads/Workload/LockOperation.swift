/// A command on a lock. Each owner is a number that only one client uses.
package enum LockOperation: Codable, Equatable, Sendable {
    /// `LOCK.ACQUIRE`, which may wait for so long.
    case acquire(owner: Int, milliseconds: Int, waitMilliseconds: Int?)
    case renew(owner: Int, milliseconds: Int)
    case release(owner: Int)
    case info

    /// How many holders an owner can live with: always the same, so that it may ask again.
    static func limit(of owner: Int) -> Int { [1, 2, 2, 3][owner % 4] }

    /// Who asks for something; `nil` for a look at the lock.
    var owner: Int? {
        switch self {
        case .acquire(let owner, _, _), .renew(let owner, _), .release(let owner): owner
        case .info: nil
        }
    }

    package var isRead: Bool { self == .info }

    package var waitMilliseconds: Int? {
        guard case .acquire(_, _, let milliseconds) = self else { return nil }
        return milliseconds
    }

    package func arguments(name: [UInt8]) -> [[UInt8]] {
        switch self {
        case .acquire(let owner, let milliseconds, let wait):
            [.ascii("LOCK.ACQUIRE"), name, .ascii("\(owner)"), .ascii("PX")]
                + [.ascii("\(milliseconds)"), .ascii("LIMIT"), .ascii("\(Self.limit(of: owner))")]
                + (wait.map { [.ascii("BLOCK"), .ascii("\($0)")] } ?? [])
        case .renew(let owner, let milliseconds):
            [.ascii("LOCK.RENEW"), name, .ascii("\(owner)"), .ascii("PX")]
                + [.ascii("\(milliseconds)")]
        case .release(let owner): [.ascii("LOCK.RELEASE"), name, .ascii("\(owner)")]
        case .info: [.ascii("LOCK.INFO"), name]
        }
    }
}
