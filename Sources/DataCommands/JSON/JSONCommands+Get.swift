import Commands
import JSON
import Keyspace
import Primitives
import RESP

/// The commands that return the values of documents.
extension JSONCommands {
    // MARK: Hot path

    static let get: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count == 2 || request.count == 3 && JSONPath.isRoot(request[2]) else {
            return try getPaths(keyspace, request, &context, &reply)
        }
        let place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else { return reply.null() }
        let isArray = request.count == 3 && request[2][0] == UInt8(ascii: "$")
        guard isArray else { return try context.write(keyspace.bytes(at: place), to: &reply) }
        try context.willWork(keyspace.bytes(at: place).count / 8)
        reply.bulk(bracketing: keyspace.bytes(at: place))
    }

    // MARK: Paths

    @inline(never)
    private static func getPaths(
        _ keyspace: borrowing Keyspace, _ request: borrowing Request,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var call = try JSONCall(request, &context)
        let (layout, indices) = try getOptions(request)
        if indices.count > 1 { try call.precheck(pathsAt: indices, of: request, &context) }
        var paths: [(index: Int, path: JSONPath)] = []
        for index in indices {
            paths.append((index, try call.path(at: index, of: request, &context)))
        }
        let place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else { return reply.null() }
        let text = try call.open(at: place, in: keyspace, &context) {
            document throws(JSONError) in
            let compact = try values(at: paths, of: request, in: &document)
            return layout.isCompact
                ? compact : try layout.format(compact.span, meter: &document.meter)
        }
        reply.bulk(text)
    }

    /// The layout, and the indices of the paths. Without a path, the index is past the request's end.
    private static func getOptions(_ request: borrowing Request) throws(CommandError) -> (
        JSONLayout, [Int]
    ) {
        var (layout, paths): (JSONLayout, [Int]) = (JSONLayout(), [])
        var index = 2
        func value() throws(CommandError) -> [UInt8] {
            index += 1
            guard index < request.count else { throw .syntax }
            return request.copy(index)
        }
        while index < request.count {
            let word = request[index]
            if word.equalsIgnoringCase("indent") {
                layout.indent = try value()
            } else if word.equalsIgnoringCase("newline") {
                layout.newline = try value()
            } else if word.equalsIgnoringCase("space") {
                layout.space = try value()
            } else if !word.equalsIgnoringCase("noescape") {
                // Clients still send that option of RedisJSON 1, which has no effect.
                paths.append(index)
            }
            index += 1
        }
        return (layout, paths.isEmpty ? [request.count] : paths)
    }

    /// The result of one path, or an object with the result of each distinct path.
    private static func values(
        at paths: [(index: Int, path: JSONPath)], of request: borrowing Request,
        in document: inout JSONDocument
    ) throws(JSONError) -> [UInt8] {
        let isLegacy = paths.allSatisfy(\.path.isLegacy)
        let order = paths.indices.sorted {
            request[paths[$0].index].order(to: request[paths[$1].index]) < 0
        }
        var isRepeated = [Bool](repeating: false, count: paths.count)
        for (earlier, later) in zip(order, order.dropFirst()) {
            isRepeated[later] = request[paths[earlier].index].equals(request[paths[later].index])
        }
        var (members, byteCount) = ([(name: [UInt8], value: JSONExcerpt)](), 0)
        for ((index, path), isRepeated) in zip(paths, isRepeated) where !isRepeated {
            guard let value = try value(at: path, isLegacy: isLegacy, in: &document) else {
                throw .noMatch(at: index, of: request)
            }
            if paths.count == 1 { return value.copy(from: document.text) }
            byteCount += value.byteCount
            guard byteCount <= JSONLimits.byteCount else { throw .replyTooLarge }
            let name = JSONString.encode(request[index])
            byteCount += name.count + 2
            members.append((name, value))
        }
        var object: [UInt8] = []
        object.reserveCapacity(byteCount + 1)
        for (name, value) in members {
            object.append(UInt8(ascii: object.isEmpty ? "{" : ","))
            object += name
            object.append(UInt8(ascii: ":"))
            object += value.copy(from: document.text)
        }
        object.append(UInt8(ascii: "}"))
        return object
    }

    /// An array of all matches, or with `isLegacy` the first match, if any.
    private static func value(at path: JSONPath, isLegacy: Bool, in document: inout JSONDocument)
        throws(JSONError) -> JSONExcerpt?
    {
        let nodes = try document.select(path)
        guard isLegacy else { return try document.excerpt(arrayOf: nodes) }
        guard let first = nodes.first else { return nil }
        return try document.excerpt(document.range(of: first))
    }

    static let mget: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        var call = try JSONCall(request, &context)
        let path = try call.path(at: request.count - 1, of: request, &context)
        var (results, byteCount) = ([JSONExcerpt?](), 0)
        for index in 1..<request.count - 1 {
            let place = context.locate(request[index], in: keyspace)
            var found: JSONExcerpt?
            if place.type == .json {
                found = try call.open(at: place, in: keyspace, &context) {
                    document throws(JSONError) in
                    try value(at: path, isLegacy: path.isLegacy, in: &document)
                }
            }
            byteCount += found?.byteCount ?? 0
            try call.run(&context) { meter throws(JSONError) in
                try meter.charge(ExecutionContext.workOfReplyItem)
                guard byteCount <= JSONLimits.byteCount else { throw .replyTooLarge }
            }
            results.append(found)
        }
        reply.array(results.count)
        for (index, result) in zip(1..., results) {
            switch result {
            case nil: reply.null()
            case .copied(let text)?: reply.bulk(text)
            case let excerpt?:
                let place = keyspace.locate(request[index], slot: context.slot, now: context.now)
                reply.bulk(excerpt.copy(from: keyspace.bytes(at: place)))
            }
        }
    }

    // MARK: JSON.RESP

    static let resp: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        var call = try JSONCall(request, &context)
        let path = try call.path(at: 2, of: request, &context)
        let place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else { return reply.null() }
        let ranges = try call.open(at: place, in: keyspace, &context) {
            document throws(JSONError) in
            let nodes = try document.select(path)
            if path.isLegacy, nodes.isEmpty { throw .noMatch(at: 2, of: request) }
            let ranges = try document.ranges(of: path.isLegacy ? [nodes[0]] : nodes)
            let byteCount = ranges.reduce(0) { $0 + $1.count }
            // RESP takes up to four times the bytes.
            guard 4 * byteCount <= JSONLimits.byteCount else { throw .replyTooLarge }
            try document.meter.charge(16 * byteCount + 64 * ranges.count)
            return ranges
        }
        if !path.isLegacy { reply.array(ranges.count) }
        let text = keyspace.bytes(at: place)
        for range in ranges { write(text.extracting(range), asRESP: &reply) }
    }

    private static func write(_ value: Span<UInt8>, asRESP reply: inout ReplyWriter) {
        JSONTokens.forEach(in: value) { kind, range, childCount in
            let token = value.extracting(range)
            switch kind {
            case .null: reply.null()
            case .boolean: reply.simple(token[0] == UInt8(ascii: "t") ? "true" : "false")
            case .string: reply.bulk(JSONString.decode(token))
            case .number:
                if let integer = token.decimalInteger() {
                    reply.integer(integer)
                } else {
                    reply.double(token)
                }
            case .array, .object:
                reply.array(1 + (kind == .array ? childCount : 2 * childCount))
                reply.simple(kind == .array ? "[" : "{")
            }
        }
    }
}
