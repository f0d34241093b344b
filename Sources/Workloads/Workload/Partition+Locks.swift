import Primitives

/// What clients try on a lock.
extension Partition {
    /// The next command for a client to try.
    ///
    /// - Parameters:
    ///   - owner: A number that nobody has used yet.
    ///   - client: Who tries it: mostly it goes on with what it asked for last.
    ///   - generator: Chooses.
    /// - Returns: The command.
    func nextLockOperation(
        owner: Int, client: Int, _ generator: inout SeededGenerator
    ) -> Operation {
        let milliseconds = generator.choice(of: [80, 300, 300, 1_000, 2_500])
        let wait = generator.choice(of: [nil, 60, 400, 400, 1_500])
        if let last = lastOwner(of: client), !generator.chance(percent: 10) {
            switch generator.below(10) {
            case 0..<6: return .lock(.release(owner: last))
            case 6..<8: return .lock(.renew(owner: last, milliseconds: milliseconds))
            default:
                return .lock(
                    .acquire(owner: last, milliseconds: milliseconds, waitMilliseconds: wait))
            }
        }
        switch generator.below(20) {
        case 0: return .delete(keys: [0])
        case 1..<4: return .lock(.info)
        default:
            return .lock(
                .acquire(owner: owner, milliseconds: milliseconds, waitMilliseconds: wait))
        }
    }

    /// Under which number a client may hold the lock: it has asked for it, and not been refused or given it back.
    private func lastOwner(of client: Int) -> Int? {
        for entry in history.reversed() where entry.client == client {
            guard case .lock(let operation) = entry.operation, let owner = operation.owner else {
                continue
            }
            if case .release = operation, entry.isKnown { return nil }
            return entry.reply == .null || entry.reply == .integer(0) ? nil : owner
        }
        return nil
    }
}
