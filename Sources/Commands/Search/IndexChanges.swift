import Keyspace
import Primitives
import RESP
import Search

/// What `FT.CREATE` and `FT.DROPINDEX` would do. A shard needs that before it runs them, for ACLs and keyspace events.
package enum IndexChanges {
    /// The definition that an `FT.CREATE` declares.
    package static func definition(of request: borrowing Request, featureVersion: UInt16)
        throws(CommandError)
        -> IndexDefinition
    {
        try checkSize(of: request)
        do {
            return try IndexDefinition(
                words: Array(request.words[1...]), featureVersion: featureVersion)
        } catch {
            throw CommandError(error)
        }
    }

    /// The keys that an `FT.DROPINDEX` deletes, sorted. It announces the work of deleting them.
    package static func keysToDelete(
        by request: borrowing Request, in keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> [[UInt8]] {
        let index = try context.index(of: request, in: keyspace, else: .unknownIndexToDrop)
        try context.willDo(commonWork: workOfCatalog(keyspace))
        // redis-py sends an empty word in the place of `DD`.
        if request.count == 2 || request.count == 3 && request[2].isEmpty { return [] }
        guard request.count == 3, request[2].equalsIgnoringCase("dd") else { throw .syntax }
        var call = try SearchCall(index, in: keyspace, &context)
        var keys: [[UInt8]] = []
        try call.forEachMatch(of: .all([]), in: keyspace, &context) {
            record, meter throws(SearchError) in
            try meter.spend(1024)
            keys.append([UInt8](copying: record.key))
        }
        return keys.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// Refuses a huge request before it is copied.
    package static func checkSize(of request: borrowing Request) throws(CommandError) {
        guard request.bytes.count - request[0].count > 4 * SearchLimits.definitionByteCount else {
            return
        }
        throw CommandError(
            "ERR the definition exceeds \(SearchLimits.definitionByteCount >> 10) KiB")
    }

    /// After a change of the indexes, all their prefixes are sorted again. A new one samples the keys.
    package static func workOfCatalog(_ keyspace: borrowing Keyspace) -> Int {
        256 * keyspace.indexedPrefixCount + (256 << 10)
    }
}
