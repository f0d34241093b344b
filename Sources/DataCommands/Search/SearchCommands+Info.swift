import Commands
import Keyspace
import Primitives
import RESP
import Search

extension SearchCommands {
    /// Counts include keys that have expired and are not removed yet, as that of `DBSIZE` does.
    static let info: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let index = try context.index(of: request, in: keyspace, else: .unknownIndex)
        let isFlat = request.count == 3 && request[2].equalsIgnoringCase("flat")
        let isRESP2 = request.count == 3 && request[2].equalsIgnoringCase("resp2")
        guard request.count == 2 || isFlat || isRESP2 else { throw .syntax }
        let version = reply.version
        defer { reply.version = version }
        if isRESP2 { reply.version = .two }
        // What a script or `ONCE` may store must be the same on all replicas, which differ in their progress and last failure.
        let isReplicated = context.isInScript || context.isReplyKept
        _ = try SearchCall(index, needsAllKeys: isReplicated, in: keyspace, &context)
        let definition = index.definition
        context.report.add(commonWork: 1024 + 64 * definition.words.count)
        let isPositional = context.featureVersion >= FeatureVersion.searchCompatibility
        reply.map(isPositional ? 26 + (definition.stopWords == nil ? 0 : 1) : 11)
        reply.simple("index_name")
        reply.bulk(definition.name)
        reply.simple("index_options")
        reply.array(definition.textOptions.count)
        for option in definition.textOptions { reply.simple(option) }
        reply.simple("index_definition")
        if isFlat { reply.array(6) } else { reply.map(3) }
        reply.simple("key_type")
        reply.simple(definition.isJSON ? "JSON" : "HASH")
        reply.simple("prefixes")
        reply.array(definition.prefixes.count)
        for prefix in definition.prefixes { reply.bulk(prefix) }
        reply.simple("default_score")
        reply.double(definition.score.shortText)
        reply.simple("attributes")
        reply.array(definition.fields.count)
        for field in definition.fields { write(field, to: &reply) }
        let megabytes = (Double(index.byteCount) / 0x1p20).shortText
        writeStatistics(of: index, megabytes: megabytes, isPositional: isPositional, to: &reply)
        reply.simple("total_index_memory_sz_mb")
        reply.double(megabytes)
        let failure = isReplicated || index.failureCount == 0 ? nil : index.lastFailure
        reply.simple("Index Errors")
        reply.map(3)
        reply.simple("indexing failures")
        reply.integer(index.failureCount)
        reply.simple("last indexing error")
        reply.bulk(failure?.reason ?? "N/A")
        reply.simple("last indexing error key")
        reply.bulk(failure?.key ?? Array("N/A".utf8))
    }

    /// If it `isPositional`, the fields are those of RediSearch 2.4 in their order, because node-redis 4 reads them by position.
    /// Those without a counterpart are zero.
    private static func writeStatistics(
        of index: SearchIndex, megabytes: String, isPositional: Bool, to reply: inout ReplyWriter
    ) {
        write(integers: [("num_docs", index.documentCount)], to: &reply)
        if isPositional {
            write(integers: [("max_doc_id", index.documentCount), ("num_terms", 0)], to: &reply)
        }
        write(integers: [("num_records", index.postingCount)], to: &reply)
        if isPositional {
            reply.simple("inverted_sz_mb")
            reply.double(megabytes)
            write(zeros: ["vector_index_sz_mb"], to: &reply)
            write(integers: [("total_inverted_index_blocks", 0)], to: &reply)
            write(
                zeros: [
                    "offset_vectors_sz_mb", "doc_table_size_mb", "sortable_values_size_mb",
                    "key_table_size_mb", "records_per_doc_avg", "bytes_per_record_avg",
                    "offsets_per_term_avg", "offset_bits_per_record_avg",
                ], to: &reply)
        }
        write(
            integers: [
                ("hash_indexing_failures", index.failureCount), ("indexing", index.isBuilt ? 0 : 1),
            ], to: &reply)
        reply.simple("percent_indexed")
        reply.double(index.builtShare.shortText)
        guard isPositional else { return }
        let collector = [
            "bytes_collected", "total_ms_run", "total_cycles", "average_cycle_time_ms",
            "last_run_time_ms", "gc_numeric_trees_missed", "gc_blocks_denied",
        ]
        reply.simple("gc_stats")
        reply.map(collector.count)
        write(zeros: collector, to: &reply)
        let cursors = ["global_idle", "global_total", "index_capacity", "index_total"]
        reply.simple("cursor_stats")
        reply.map(cursors.count)
        write(integers: cursors.map { ($0, 0) }, to: &reply)
        // Clients take an empty list for `STOPWORDS 0`.
        guard let stopWords = index.definition.stopWords else { return }
        reply.simple("stopwords_list")
        reply.array(stopWords.count)
        for word in stopWords { reply.bulk(word) }
    }

    private static func write(integers: [(String, Int)], to reply: inout ReplyWriter) {
        for (name, value) in integers {
            reply.simple(name)
            reply.integer(value)
        }
    }

    private static func write(zeros names: [String], to reply: inout ReplyWriter) {
        for name in names {
            reply.simple(name)
            reply.double("0")
        }
    }

    /// In RESP2 the flags follow the pairs; in RESP3 they are an array.
    private static func write(_ field: IndexField, to reply: inout ReplyWriter) {
        var pairs = [
            ("identifier", field.identifier), ("attribute", field.name),
            ("type", Array(field.kind.rawValue.utf8)),
        ]
        if field.kind == .tag { pairs.append(("SEPARATOR", field.separator.map { [$0] } ?? [])) }
        pairs += field.details.map { ($0.name, $0.value) }
        if reply.version == .three {
            reply.map(pairs.count + 1)
        } else {
            reply.array(2 * pairs.count + field.flags.count)
        }
        for (name, value) in pairs {
            reply.simple(name)
            reply.bulk(value)
        }
        if reply.version == .three {
            reply.simple("flags")
            reply.array(field.flags.count)
        }
        for flag in field.flags { reply.simple(flag.rawValue) }
    }
}
