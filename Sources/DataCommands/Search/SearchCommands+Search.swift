import Commands
import JSON
import Keyspace
import Primitives
import RESP
import Search

/// The commands that query an index.
extension SearchCommands {
    private static let distance: Coordinates.Distance = { one, other in
        let (from, to) = (
            GeoPoint(longitude: one.longitude, latitude: one.latitude),
            GeoPoint(longitude: other.longitude, latitude: other.latitude)
        )
        return from.distance(to: to, scales: from.scale * to.scale)
    }

    static let search: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let index = try context.index(
            of: request, in: keyspace, else: .noSuchIndex(request.copy(1)))
        let (definition, now) = (index.definition, context.now)
        if context.featureVersion >= FeatureVersion.searchCompatibility,
            request[2].count > SearchLimits.queryByteCount
        {
            throw CommandError(SearchError.queryTooLong)
        }
        try context.willDo(
            commonWork: (request.bytes.count - request[0].count) * SearchRequest.workPerByte)
        let words = Array(request.words[2...])
        try context.willDo(
            commonWork: SearchRequest.substitutedByteCount(in: words) * SearchRequest.workPerByte)
        let search: SearchRequest
        do throws(SearchError) {
            search = try SearchRequest(
                words: words, for: definition, featureVersion: context.featureVersion,
                distance: distance)
        } catch {
            throw CommandError(error)
        }
        var call = try SearchCall(index, in: keyspace, &context)
        var ranking = Ranking(page: search.page, isDescending: search.order?.isDescending ?? false)
        try call.forEachMatch(of: search.query, in: keyspace, &context) {
            record, meter throws(SearchError) in
            try keyspace.rank(
                record, by: search.order?.field, of: definition, now: now, in: &ranking,
                meter: &meter)
        }
        let total = ranking.count
        try call.run(&context) { meter throws(SearchError) in
            let sortedCount = ranking.onlyCounts ? 0 : min(total, search.page.upperBound)
            try meter.spend(sortedCount * 512)
        }
        let keys = ranking.keys()
        let version = reply.version
        defer { reply.version = version }
        if search.isRESP2 { reply.version = .two }
        beginResults(total: total, count: keys.count, hasContent: search.hasContent, &reply)
        for key in keys where !reply.isTooLong {
            if reply.version == .three {
                reply.map(search.hasContent ? 3 : 2)
                reply.simple("id")
            }
            reply.bulk(key)
            if search.hasContent {
                if reply.version == .three { reply.simple("extra_attributes") }
                let place = context.locate(key.span, in: keyspace)
                if place.type == .hash { context.noteUncertainFields(at: place, in: keyspace) }
                try call.run(&context) { meter throws(SearchError) in
                    try writeContent(
                        at: place, in: keyspace, for: search, to: &reply, meter: &meter)
                }
            }
            if reply.version == .three {
                reply.simple("values")
                reply.array(0)
            }
        }
        if reply.version == .three {
            reply.simple("total_results")
            reply.integer(total)
            reply.simple("warning")
            reply.array(0)
        }
    }

    /// Each key's fields are an array in either protocol.
    static let mget: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let index = try context.index(of: request, in: keyspace, else: .unknownIndex)
        try context.willDo(commonWork: request.bytes.count + 256 * request.count)
        var call = SearchCall(withoutRecordsOf: index, context)
        let version = reply.version
        defer { reply.version = version }
        reply.array(request.count - 2)
        for position in 2..<request.count where !reply.isTooLong {
            guard keyspace.isWithin(index, key: request[position]) else {
                reply.null()
                continue
            }
            let place = context.locate(request[position], in: keyspace)
            if place.type == .hash { context.noteUncertainFields(at: place, in: keyspace) }
            try call.run(&context) { meter throws(SearchError) in
                guard try keyspace.isIndexable(place, by: index, meter: &meter) else {
                    return reply.null()
                }
                reply.version = .two
                try writeWhole(at: place, in: keyspace, isInArray: false, to: &reply, meter: &meter)
                reply.version = version
            }
        }
    }

    static let tagvals: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let index = try context.index(of: request, in: keyspace, else: .unknownIndex)
        guard let position = index.definition.field(named: request.copy(2)),
            index.definition.fields[position].kind == .tag
        else { throw CommandError("ERR the index has no TAG field '\(request.copy(2).excerpt)'") }
        var call = try SearchCall(index, in: keyspace, &context)
        var (tags, distinctCount) = ([[UInt8]](), 0)
        func deduplicate() {
            tags.sort { $0.lexicographicallyPrecedes($1) }
            tags = tags.reduce(into: []) { if $0.last != $1 { $0.append($1) } }
            distinctCount = tags.count
        }
        try call.forEachMatch(of: .all([]), in: keyspace, &context) {
            record, meter throws(SearchError) in
            let values = record.field(at: position)
            try meter.spend(32 * values.block.count)
            _ = values.contains {
                tags.append([UInt8](copying: $0))
                return false
            }
            if tags.count > 2 * distinctCount + 64 { deduplicate() }
        }
        deduplicate()
        reply.set(tags.count)
        for tag in tags { reply.bulk(tag) }
    }

    // MARK: Replies

    private static func beginResults(
        total: Int, count: Int, hasContent: Bool, _ reply: inout ReplyWriter
    ) {
        guard reply.version == .three else {
            reply.array(1 + count * (hasContent ? 2 : 1))
            return reply.integer(total)
        }
        reply.map(5)
        reply.simple("attributes")
        reply.array(0)
        reply.simple("format")
        reply.simple("STRING")
        reply.simple("results")
        reply.array(count)
    }

    private static func writeContent(
        at place: borrowing Place, in keyspace: borrowing Keyspace, for search: SearchRequest,
        to reply: inout ReplyWriter, meter: inout WorkMeter
    ) throws(SearchError) {
        if let columns = search.columns {
            let pairs =
                place.type == .json
                ? try values(
                    of: columns, ofDocumentAt: place, in: keyspace, areArrays: search.dialect >= 3,
                    returnsNulls: search.returnsNulls,
                    meter: &meter)
                : try values(of: columns, ofHashAt: place, in: keyspace, meter: &meter)
            reply.map(pairs.count)
            for (label, value) in pairs {
                reply.bulk(label)
                if let value { reply.bulk(value) } else { reply.null() }
            }
            return
        }
        try writeWhole(
            at: place, in: keyspace, isInArray: search.dialect >= 3, to: &reply, meter: &meter)
    }

    /// Writes all fields of a hash, or a document as the field `$`. Only a document can be in an array.
    private static func writeWhole(
        at place: borrowing Place, in keyspace: borrowing Keyspace, isInArray: Bool,
        to reply: inout ReplyWriter, meter: inout WorkMeter
    ) throws(SearchError) {
        let size = keyspace.logicalMemoryUsage(at: place).byteCount
        try meter.allow(byteCount: size)
        try meter.spend(size)
        guard place.type == .json else {
            reply.map(keyspace.fieldCount(at: place))
            return keyspace.forEachField(at: place) { name, value in
                reply.bulk(name)
                reply.bulk(value)
            }
        }
        reply.map(1)
        reply.bulk("$")
        if isInArray {
            reply.bulk(bracketing: keyspace.bytes(at: place))
        } else {
            reply.bulk(keyspace.bytes(at: place))
        }
    }

    private typealias Pair = (label: [UInt8], value: [UInt8]?)

    private static func values(
        of columns: [SearchRequest.Column], ofHashAt place: borrowing Place,
        in keyspace: borrowing Keyspace,
        meter: inout WorkMeter
    ) throws(SearchError) -> [Pair] {
        var (pairs, byteCount) = ([Pair](), 0)
        for column in columns {
            let name = column.identifier
            try meter.allow(byteCount: 4)
            try meter.spend(128)
            guard let value = keyspace.field(name.span, at: place) else { continue }
            byteCount += value.count
            guard byteCount <= JSONLimits.byteCount else {
                throw SearchError(JSONError.replyTooLarge)
            }
            try meter.allow(byteCount: value.count)
            try meter.spend(value.count + column.label.count)
            pairs.append((column.label, [UInt8](copying: value)))
        }
        return pairs
    }

    /// Below dialect 3, a value is the path's first match: a string without its quotes, a boolean as 1 or 0, null as nil, anything else as JSON.
    private static func values(
        of columns: [SearchRequest.Column], ofDocumentAt place: borrowing Place,
        in keyspace: borrowing Keyspace, areArrays: Bool, returnsNulls: Bool,
        meter: inout WorkMeter
    ) throws(SearchError) -> [Pair] {
        try meter.allow(byteCount: keyspace.bytes(at: place).count + 8 * columns.count)
        var document = keyspace.document(at: place, meter: meter)
        defer { meter = document.meter }
        var (pairs, byteCount) = ([Pair](), 0)
        do throws(JSONError) {
            for column in columns {
                guard let path = column.path, case let nodes = try document.select(path),
                    let first = nodes.first,
                    case let kind = document.kind(of: first),
                    areArrays || returnsNulls || kind != .null
                else { continue }
                var value =
                    areArrays
                    ? try document.array(of: nodes)
                    : try document.copy(try document.range(of: first))
                if !areArrays, kind == .string { value = JSONString.decode(value.span) }
                if !areArrays, kind == .boolean {
                    value = [UInt8(ascii: value[0] == UInt8(ascii: "t") ? "1" : "0")]
                }
                try document.meter.charge(column.label.count)
                byteCount += value.count
                guard byteCount <= JSONLimits.byteCount else { throw .replyTooLarge }
                pairs.append((column.label, areArrays || kind != .null ? value : nil))
            }
        } catch {
            throw SearchError(error)
        }
        return pairs
    }
}
