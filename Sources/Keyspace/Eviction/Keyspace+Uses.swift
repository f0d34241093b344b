import Primitives

/// Key accesses between replicas. Followers report their reads as key hashes. The leader, which thus knows of all reads, sends records
/// of a ``KeyPrint`` and a ``KeyUse``.
extension Keyspace {
    /// Counts a use for each little-endian hash, in a numbered database.
    package func noteUses(ofHashes hashes: Span<UInt8>, time: Int64, seed: UInt64) {
        guard isWhole, tables.count > 0 else { return }
        let (table, count, secret) = (tables[0], hashes.count / 8, hashSecret)
        var seeds = SplitMix64(state: seed)
        func hash(_ position: Int) -> UInt64 { hashes.littleEndian(UInt64.self, at: 8 * position) }
        for position in 0..<count {
            if position + 16 < count { table.prefetchBucket(hash(position + 16)) }
            if position + 8 < count { table.prefetchEntry(hash(position + 8)) }
            let wanted = hash(position)
            guard
                let entry = table.first(near: wanted, where: { $0.hash(secret: secret) == wanted })
            else { continue }
            entry.use = use(of: entry).used(at: time, seed: seeds.next(), halfLife)
        }
    }

    /// Writes the records of the next keys that were used lately.
    ///
    /// - Parameters:
    ///   - hand: Where the last call has ended.
    ///   - keyCount: About how many keys to look at.
    ///   - times: From when the uses are wanted, and the present.
    ///   - records: Gets them.
    /// - Returns: Whether a round is complete.
    package func writeUses(
        from hand: inout KeyHand, keyCount: Int, during times: ClosedRange<Int64>,
        into records: inout [UInt8]
    ) -> Bool {
        let idleLimit = times.upperBound / 1000 - times.lowerBound / 1000
        var rest = keyCount
        while rest > 0 {
            let isComplete = advance(&hand) { entry in
                rest -= 1
                guard entry.use != .unknown,
                    entry.use.idleSeconds(at: times.upperBound) <= idleLimit
                else { return }
                records.append(littleEndian: print(of: entry).rawValue)
                records.append(littleEndian: entry.use.word)
            }
            if isComplete { return true }
        }
        return false
    }

    /// Takes over the uses of keys that are here, and were not written later.
    package func readUses(_ reader: inout ByteReader, now: Int64) throws(DecodingFailure) {
        while !reader.isAtEnd {
            let print = KeyPrint(rawValue: try reader.read(UInt64.self, "print of a key"))
            let told = KeyUse(word: try reader.read(UInt32.self, "use of a key"))
            guard let entry = find(print, where: { _ in true }),
                entry.use == .unknown || told.idleSeconds(at: now) <= entry.use.idleSeconds(at: now)
            else { continue }
            entry.use = told
        }
    }
}
