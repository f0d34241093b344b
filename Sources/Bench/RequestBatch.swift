import Primitives

/// The requests that one connection sends together, and the keys that their replies are for.
struct RequestBatch {
    private let template: KeyTemplate
    /// The requests for ``capacity`` keys; those for ``count`` of them are this batch.
    private(set) var bytes: [UInt8] = []
    private(set) var keys: [UInt32]
    private(set) var count = 0

    let capacity: Int
    /// Whether ``Workload/confirmation`` follows them; such a batch is always full.
    let isConfirmed: Bool
    /// How many bytes are sent before the requests are answered; `nil` for all.
    let firstByteCount: Int?

    init(_ workload: Workload, capacity: Int, values: ValuePool) {
        self.capacity = capacity
        var requests: [UInt8] = []
        for words in workload.requests(valueByteCount: values.valueByteCount) {
            requests.append(request: words.map { [UInt8]($0.utf8) })
        }
        template = KeyTemplate(requests, values: values)
        keys = [UInt32](repeating: 0, count: capacity)
        for _ in 0..<capacity { bytes += requests }
        firstByteCount = workload == .setThenWaitAOF ? bytes.count : nil
        isConfirmed = workload.confirmation != nil
        if let words = workload.confirmation {
            bytes.append(request: words.map { [UInt8]($0.utf8) })
        }
    }

    var byteCount: Int { isConfirmed ? bytes.count : count * template.bytes.count }

    // MARK: Hot path

    /// Draws as many keys as fit, at random from those that are this connection's own: requests that
    /// belong together don't mix with another's.
    mutating func draw(
        from candidates: [UInt32], connection: Int, of connectionCount: Int,
        _ generator: inout SeededGenerator
    ) {
        count = capacity
        for index in 0..<count {
            let drawn = generator.below(candidates.count)
            let own = drawn - drawn % connectionCount + connection
            keys[index] = candidates[own < candidates.count ? own : connection % candidates.count]
        }
        writeKeys()
    }

    /// Takes the next keys in turn, as many as fit and are left; `cursor` moves past them.
    mutating func take(from candidates: [UInt32], cursor: inout Int) {
        count = min(capacity, candidates.count - cursor)
        for index in 0..<count { keys[index] = candidates[cursor + index] }
        cursor += count
        writeKeys()
    }

    private mutating func writeKeys() {
        let (template, keys, count) = (template, keys, count)
        unsafe bytes.withUnsafeMutableBytes { bytes in
            for index in 0..<count {
                unsafe template.write(keys[index], to: bytes, at: index * template.bytes.count)
            }
        }
    }
}
