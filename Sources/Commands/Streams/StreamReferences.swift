import Keyspace
import RESP

/// What becomes of an entry's references, which are the places where groups have it as pending, when it is to be
/// removed.
package enum StreamReferences {
    case keep
    case remove
    /// Only entries go that all groups have read and acknowledged.
    case respect

    /// The work of looking for references to so many entries.
    package func work(for count: Int, in stream: borrowing Stream) -> Int {
        self == .keep ? 0 : count * stream.groupCount * 64
    }

    /// The one that `word` names; `nil` when it is another word.
    init?(_ word: Span<UInt8>) {
        if word.equalsIgnoringCase("keepref") {
            self = .keep
        } else if word.equalsIgnoringCase("delref") {
            self = .remove
        } else if word.equalsIgnoringCase("acked") {
            self = .respect
        } else {
            return nil
        }
    }
}

extension Stream {
    /// Whether a group has something of the entry with `id`.
    package func isPending(_ id: StreamID) -> Bool {
        for group in 0..<groupCount where self[group: group].keeps(id) { return true }
        return false
    }

    /// Removes an entry, if `references` allow it.
    package mutating func remove(_ id: StreamID, _ references: StreamReferences) -> StreamRemoval {
        switch references {
        case .keep: break
        case .remove:
            for group in 0..<groupCount { self[group: group].remove(id) }
        case .respect:
            if isNeeded(id) { return hasEntry(id) ? .stillNeeded : .noEntry }
        }
        return removeEntry(id) ? .removed : .noEntry
    }
}

/// What became of an entry that `XDELEX` or `XACKDEL` was to remove; its number is answered.
package enum StreamRemoval: Int {
    case noEntry = -1
    case removed = 1
    case stillNeeded = 2
}

/// The arguments of `XDELEX` and `XACKDEL` behind key and group: `[KEEPREF|DELREF|ACKED] IDS count id …`, in any
/// order.
package struct StreamRemovalOptions {
    package private(set) var references = StreamReferences.keep
    /// Only `XACKDEL` has one.
    package private(set) var owner = DeliveryOwner.any
    /// Where the IDs are.
    package private(set) var ids = 0..<0

    package init(parsing request: borrowing Request, from start: Int, featureVersion: UInt16)
        throws(CommandError)
    {
        var hasReferences = false
        var index = start
        while index < request.count {
            if !hasReferences, let references = StreamReferences(request[index]) {
                self.references = references
                hasReferences = true
                index += 1
            } else if request[index].equalsIgnoringCase("ids"), index + 1 < request.count {
                ids = try Self.ids(request, index + 1)
                index = ids.upperBound
            } else if start == 3,
                let named = try DeliveryOwner.parse(
                    request, at: index, featureVersion: featureVersion)
            {
                owner = named
                index += named.wordCount
            } else {
                throw .syntax
            }
        }
        guard !ids.isEmpty else { throw CommandError("ERR IDS option is required") }
    }

    private static func ids(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Range<Int> {
        guard let count = request[index].decimalInteger(), count > 0 else {
            throw CommandError("ERR Number of IDs must be a positive integer")
        }
        guard count <= Int64(request.count - index - 1) else {
            throw CommandError("ERR The `numids` parameter must match the number of arguments")
        }
        return index + 1..<index + 1 + Int(count)
    }
}
