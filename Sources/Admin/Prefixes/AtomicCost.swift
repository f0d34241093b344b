/// What the sampled atomic requests of one prefix would cost across shards.
struct AtomicCost {
    /// Rough multiples of a plain command's CPU time. A transaction's owners execute its commands; a loan copies the values.
    private static let perRequest = 8.0
    private static let perCommand = 3.0
    private static let perBorrowedKey = 12.0
    private static let perBorrowedByte = 4.0 / 1024

    /// A request is divided among its prefixes.
    var requestCount = 0.0
    /// The keys of transactions that borrow nothing, once for each command.
    var commandCount = 0.0
    var borrowedKeyCount = 0.0
    /// Known once the scan has ended; see ``BorrowedValues``.
    var borrowedByteCount = 0.0
    /// The most keys of this prefix in one request.
    var width = 0

    /// In plain commands.
    var total: Double {
        requestCount * Self.perRequest + commandCount * Self.perCommand
            + borrowedKeyCount * Self.perBorrowedKey + borrowedByteCount * Self.perBorrowedByte
    }

    /// How wide and large the requests are, if that matters.
    var details: String {
        let byteCount = Int(min(borrowedByteCount / max(1, requestCount), 1e15))
        return (width >= 32 ? " of up to \(width) keys" : "")
            + (byteCount >= 64 << 10 ? " that would copy \(sizeText(byteCount)) each" : "")
    }

    mutating func add(_ other: Self) {
        requestCount += other.requestCount
        commandCount += other.commandCount
        borrowedKeyCount += other.borrowedKeyCount
        borrowedByteCount += other.borrowedByteCount
        width = max(width, other.width)
    }
}
