import Primitives

/// An owner's reply to `prepare` or `peek`. It is never stored.
package struct PartVotes {
    /// The most that the replies of one part, or of all parts of a transaction, may take: they enter the home shard's log.
    package static let replyByteLimit = 64 << 20

    /// For `prepare`, its entry. For `peek`, the last entry that was applied in full.
    package internal(set) var index: UInt64 = 0
    var rulesVersion: UInt64 = 0
    /// Of `peek`: how many of the keys have an entry.
    var storedCount: UInt64 = 0
    /// Whether the commands allocate or return too much. The home shard must then borrow the keys, and apply its usual limits.
    package internal(set) var isTooLarge = false
    /// For each transaction: its commands' replies, each behind its size; `nil` if a watched key has changed.
    package internal(set) var replies: [[UInt8]?] = []

    init() {}

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        index = try reader.read(UInt64.self, "index")
        rulesVersion = try reader.read(UInt64.self, "version of the rules")
        storedCount = try reader.read(UInt64.self, "count of stored keys")
        isTooLarge = try reader.read(UInt8.self, "flag") == 1
        while !reader.isAtEnd {
            let hasReplies = try reader.read(UInt8.self, "vote") == 1
            replies.append(hasReplies ? try reader.readSized("replies") : nil)
        }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for number in [index, rulesVersion, storedCount] { bytes.append(littleEndian: number) }
        bytes.append(isTooLarge ? 1 : 0)
        for vote in replies {
            bytes.append(vote == nil ? 0 : 1)
            if let vote { bytes.append(sized: vote) }
        }
        return bytes
    }

    /// The request that checks whether the keys of this `peek` are still unchanged. It needs their names.
    package var validation: KeyLoanRequest {
        var request = KeyLoanRequest(.validate, id: storedCount, number: index)
        request.rulesVersion = rulesVersion
        return request
    }
}
