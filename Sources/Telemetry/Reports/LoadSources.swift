import Primitives

/// The top users, client addresses and keys of an event loop, a node or the cluster.
package struct LoadSources: Equatable, Sendable {
    /// How many of each measure the status shows.
    package static let shownCount = 5
    /// Event loops and nodes report more, because their top entries differ from those of the sum.
    static let reportedCount = 10
    /// Keys are truncated to this length.
    package static let keyByteLimit = 128

    package var users = LoadTally()
    package var addresses = LoadTally()
    package var keys = LoadTally()

    package init() {}

    /// The top `count` of each measure in the sum of `parts`.
    package init(summing parts: [LoadSources], count: Int) {
        for part in parts {
            for entry in part.users.entries { users.add(entry) }
            for entry in part.addresses.entries { addresses.add(entry) }
            for entry in part.keys.entries { keys.add(entry) }
        }
        keepTop(count)
    }

    package var isEmpty: Bool {
        users.entries.isEmpty && addresses.entries.isEmpty && keys.entries.isEmpty
    }

    mutating func keepTop(_ count: Int) {
        users.keepTop(count)
        addresses.keepTop(count)
        keys.keepTop(count)
    }

    func encode(into bytes: inout [UInt8]) {
        for tally in [users, addresses, keys] { tally.encode(into: &bytes) }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        users = try LoadTally(reading: &reader)
        addresses = try LoadTally(reading: &reader)
        keys = try LoadTally(reading: &reader)
    }
}
