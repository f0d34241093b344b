/// What the keys of a partition hold: the state of the sequential model.
package struct PartitionState: Equatable, Sendable {
    package var cells: [Cell]
    /// The replies to transactions that were done under a `ONCE`, by its number.
    package var replies: [KeptReply] = []

    package struct KeptReply: Equatable, Sendable {
        package var number: Int
        package var reply: Reply
    }

    /// A partition of `keyCount` missing keys.
    package init(keyCount: Int) { cells = Array(repeating: .missing, count: keyCount) }

    package func hash(into hash: inout StableHash) {
        for kept in replies { hash.combine(kept.number) }
        for cell in cells {
            switch cell {
            case .missing: hash.combine(0)
            case .string(let value, let end):
                hash.combine(1)
                hash.combine(value)
                hash.combine(end ?? 0)
            case .hash(let fields, let end):
                hash.combine(2 + fields.count)
                for field in fields {
                    hash.combine(UInt64(field.name))
                    hash.combine(field.value)
                }
                hash.combine(end ?? 0)
            case .stream(let contents): contents.hash(into: &hash)
            case .cached(let cached): cached.hash(into: &hash)
            case .collection(let elements):
                for element in elements {
                    hash.combine(element.score)
                    hash.combine(element.bytes)
                }
            }
        }
    }
}

/// What one key holds, and the earliest virtual time at which it may be gone by itself.
package enum Cell: Equatable, Sendable {
    case missing
    case string([UInt8], end: UInt64?)
    /// In the order in which the fields came to be, as Redis shows small hashes.
    case hash([HashField], end: UInt64?)
    /// Lives for ever.
    case stream(StreamContents)
    case cached(CachedString)
    /// A list; or a set or sorted set, sorted. Lives for ever.
    case collection([CollectionElement])

    package var end: UInt64? {
        get {
            switch self {
            case .missing, .stream, .collection: nil
            case .string(_, let end), .hash(_, let end): end
            case .cached(let cached): cached.end
            }
        }
        set {
            switch self {
            case .missing, .stream, .collection: break
            case .string(let value, _): self = .string(value, end: newValue)
            case .hash(let fields, _): self = .hash(fields, end: newValue)
            case .cached(let cached):
                // Whoever sets an end makes it a plain string.
                if let value = cached.value { self = .string(value, end: newValue) }
            }
        }
    }

    /// The contents of a stream; empty where there is none.
    var stream: StreamContents {
        get {
            guard case .stream(let contents) = self else { return StreamContents() }
            return contents
        }
        set { self = .stream(newValue) }
    }

    package var isMissing: Bool {
        if case .cached(let cached) = self { return cached.value == nil }
        return self == .missing
    }
}

/// A field of a hash.
package struct HashField: Equatable, Sendable {
    package var name: UInt8
    package var value: [UInt8]
}
