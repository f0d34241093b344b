import Commands
import JSON
import Keyspace
import RESP

/// The commands that describe each value that a path selects.
extension JSONCommands {
    /// How a command treats matches and their absence. A legacy path describes only its first match.
    private struct Inspection {
        /// Other values give null for a `$` path, and an error for a legacy path.
        var kind: JSONKind?
        var keyIndex = 1
        /// Whether a legacy path without a match gives an error instead of null.
        var needsMatch = false
    }

    /// Returns the path and its results, which are `nil` if the key is missing.
    private static func inspect(
        _ inspection: Inspection, _ keyspace: borrowing Keyspace, _ request: borrowing Request,
        _ call: inout JSONCall, _ context: inout ExecutionContext,
        _ describe: (inout JSONDocument, JSONNode) throws(JSONError) -> JSONReply
    ) throws(CommandError) -> (path: JSONPath, results: [JSONReply]?) {
        let pathIndex = inspection.keyIndex + 1
        let path = try call.path(at: pathIndex, of: request, &context)
        let place = try context.locate(request[inspection.keyIndex], of: .json, in: keyspace)
        guard place.isPresent else { return (path, nil) }
        var results = JSONResults()
        try call.open(at: place, in: keyspace, &context) { document throws(JSONError) in
            let nodes = try document.select(path)
            if path.isLegacy, nodes.isEmpty {
                if inspection.needsMatch { throw .noMatch(at: pathIndex, of: request) }
                try results.append(.null, meter: &document.meter)
            }
            for node in nodes.prefix(path.isLegacy ? 1 : .max) {
                let found = document.kind(of: node)
                let expected = inspection.kind ?? found
                if path.isLegacy, found != expected { throw .wrongKind(found, expected: expected) }
                let result = found == expected ? try describe(&document, node) : .null
                try results.append(result, meter: &document.meter)
            }
        }
        return (path, results.all)
    }

    /// A command without further arguments. A missing key gives null, or with `needsKey` and a `$` path an error.
    private static func body(
        _ inspection: Inspection, needsKey: Bool,
        _ describe:
            @escaping @Sendable (inout JSONDocument, JSONNode) throws(JSONError) -> JSONReply
    ) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            guard request.count <= 3 else { throw .syntax }
            var call = try JSONCall(request, &context)
            let (path, results) = try inspect(
                inspection, keyspace, request, &call, &context, describe)
            guard let results else {
                if needsKey, !path.isLegacy { throw .noDocument }
                return reply.null()
            }
            JSONReply.write(results, for: path, to: &reply)
        }
    }

    static let arrlen = body(Inspection(kind: .array), needsKey: false) {
        document, node throws(JSONError) in .integer(try document.childCount(of: node))
    }

    static let objlen = body(Inspection(kind: .object), needsKey: true) {
        document, node throws(JSONError) in .integer(try document.childCount(of: node))
    }

    static let objkeys = body(Inspection(kind: .object), needsKey: true) {
        document, node throws(JSONError) in
        var names: [[UInt8]] = []
        for member in try document.children(of: node) {
            try document.meter.charge(8 * WorkMeter.nodeWork + 2 * member.nameRange.count)
            names.append(JSONString.decode(document.text.extracting(member.nameRange)))
        }
        return .texts(names)
    }

    static let strlen = body(Inspection(kind: .string, needsMatch: true), needsKey: true) {
        document, node throws(JSONError) in
        let range = try document.range(of: node)
        return .integer(try document.byteCount(ofStringAt: range))
    }

    static let type: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 3 else { throw .syntax }
        var call = try JSONCall(request, &context)
        let (path, results) = try inspect(Inspection(), keyspace, request, &call, &context) {
            document, node throws(JSONError) in
            let kind = document.kind(of: node)
            if kind == .number, case .integer = try document.number(at: node) {
                return .text(Array("integer".utf8))
            }
            return .text(Array(kind.rawValue.utf8))
        }
        if reply.version == .three { reply.array(1) }
        guard let results else { return reply.null() }
        JSONReply.write(results, for: path, to: &reply)
    }

    static let arrindex: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 6 else { throw .syntax }
        var call = try JSONCall(request, &context)
        try JSONPrecheck.check(operandOf: request, &context)
        let value = try call.value(request[3], &context)
        let start = request.count > 4 ? Int(try request[4].integerArgument()) : 0
        let stop = request.count > 5 ? Int(try request[5].integerArgument()) : 0
        let (path, results) = try inspect(
            Inspection(kind: .array, needsMatch: true), keyspace, request, &call, &context
        ) { document, node throws(JSONError) in
            .integer(try document.firstIndex(of: value, in: node, from: start, to: stop) ?? -1)
        }
        guard let results else { throw .noDocument }
        JSONReply.write(results, for: path, to: &reply)
    }

    static let memory: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 4 else { throw .syntax }
        var call = try JSONCall(request, &context)
        let (path, results) = try inspect(
            Inspection(keyIndex: 2, needsMatch: true), keyspace, request, &call, &context
        ) { document, node throws(JSONError) in .integer(try document.range(of: node).count) }
        JSONReply.write(results ?? (path.isLegacy ? [.integer(0)] : []), for: path, to: &reply)
    }
}
