import Primitives

/// A command on a stream some of whose entries come later.
///
/// Each entry has one field with a value that no other entry has.
package enum DelayedOperation: Codable, Equatable, Sendable {
    /// `XADD key DELAY ms * v value`, or without the delay.
    case add(value: [UInt8], milliseconds: Int?)
    /// `STREAM.EVERY`, always under the same name. With a period of 0 milliseconds nothing comes again any more.
    case every(period: Int)
    /// `XDEL`
    case cancel(EntryID)
    /// `XRANGE` of the whole stream.
    case range
    /// `STREAM.SCHEDULED` of all that has yet to come.
    case scheduled
    /// `XREAD` of what comes behind an entry, which may wait for this many milliseconds.
    case read(after: EntryID, milliseconds: Int)

    package var isRead: Bool {
        switch self {
        case .range, .scheduled, .read: true
        case .add, .every, .cancel: false
        }
    }

    /// How often an entry may come again, in milliseconds, shortest first.
    static let periods = [800, 1_300]
    /// How long after each multiple of its period an entry comes.
    static func offset(ofPeriod period: Int) -> Int { period / 4 }
    /// What an entry has that comes again with this period.
    static func value(ofPeriod period: Int) -> [UInt8] { .ascii("every\(period)") }

    package var waitMilliseconds: Int? {
        guard case .read(_, let milliseconds) = self else { return nil }
        return milliseconds
    }

    package func arguments(name: [UInt8]) -> [[UInt8]] {
        switch self {
        case .add(let value, let milliseconds):
            let delay = milliseconds.map { [[UInt8].ascii("DELAY"), .ascii("\($0)")] } ?? []
            return [.ascii("XADD"), name] + delay + [.ascii("*"), .ascii("v"), value]
        case .every(let period):
            let entry: [[UInt8]] = [
                .ascii("OFFSET"), .ascii("\(Self.offset(ofPeriod: period))"), .ascii("*"),
                .ascii("v"), Self.value(ofPeriod: period),
            ]
            return [.ascii("STREAM.EVERY"), name, .ascii("n"), .ascii("\(period)")]
                + (period > 0 ? entry : [])
        case .cancel(let id): return [.ascii("XDEL"), name, id.text]
        case .range: return [.ascii("XRANGE"), name, .ascii("-"), .ascii("+")]
        case .scheduled: return [.ascii("STREAM.SCHEDULED"), name, .ascii("-"), .ascii("+")]
        case .read(let id, let milliseconds):
            return [
                .ascii("XREAD"), .ascii("BLOCK"), .ascii("\(milliseconds)"), .ascii("STREAMS"),
                name,
                id.text,
            ]
        }
    }
}

extension Partition {
    /// What clients try on a stream some of whose entries come later.
    func nextDelayedOperation(
        _ value: [UInt8], _ generator: inout SeededGenerator
    ) -> DelayedOperation {
        switch generator.below(23) {
        case 0..<7:
            return .add(
                value: value, milliseconds: generator.choice(of: [1, 40, 150, 600, 1_500, 4_000]))
        case 7..<11: return .add(value: value, milliseconds: nil)
        case 11:
            let ids = history.compactMap { entry -> EntryID? in
                guard case .delayed(.add) = entry.operation, case .bulk(let text)? = entry.reply
                else { return nil }
                return EntryID(text)
            }
            return ids.isEmpty ? .range : .cancel(generator.choice(of: ids.suffix(5)))
        case 12..<14: return .scheduled
        case 14..<17: return .range
        case 17..<20:
            // Most say the same.
            let (usual, other) = (DelayedOperation.periods[0], DelayedOperation.periods[1])
            return .every(period: generator.choice(of: [usual, usual, usual, other, 0]))
        default:
            let newest = history.reversed().lazy.compactMap { entry -> EntryID? in
                guard case .delayed(let operation) = entry.operation, operation.isRead,
                    operation != .scheduled
                else { return nil }
                return entry.reply?.shownEntries.last?.id
            }.first
            return .read(
                after: newest ?? .zero, milliseconds: generator.choice(of: [20, 100, 400, 1_200]))
        }
    }
}
