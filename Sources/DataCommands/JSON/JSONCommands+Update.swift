import Commands
import JSON
import Keyspace
import RESP

/// The commands that change arrays, strings, numbers or booleans where they are.
extension JSONCommands {
    /// Changes each match of `kind` for the path at `pathIndex`.
    ///
    /// - Returns: The path, and a result for each match, which is null for another kind. A legacy path has only the result of the
    ///   last change, and fails if there is none.
    private static func update(
        _ kind: JSONKind, pathIndex: Int = 2, _ keyspace: inout Keyspace,
        _ request: borrowing Request, _ call: inout JSONCall, _ context: inout ExecutionContext,
        _ change: (inout JSONDocument, JSONNode, inout JSONSplices) throws(JSONError) -> JSONReply
    ) throws(CommandError) -> (path: JSONPath, results: [JSONReply]) {
        let path = try call.path(at: pathIndex, of: request, &context)
        var place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else { throw .noDocument }
        var (splices, results) = (JSONSplices(), JSONResults())
        try call.open(at: place, in: keyspace, &context) { document throws(JSONError) in
            let nodes = try document.select(path)
            for node in nodes where document.kind(of: node) == kind || !path.isLegacy {
                let result =
                    document.kind(of: node) == kind ? try change(&document, node, &splices) : .null
                try results.append(result, meter: &document.meter)
            }
            guard path.isLegacy, results.all.isEmpty else { return }
            guard let first = nodes.first else { throw .noMatch(at: pathIndex, of: request) }
            throw .wrongKind(document.kind(of: first), expected: kind)
        }
        try call.commit(&splices, of: request, at: &place, in: &keyspace, &context)
        return (path, path.isLegacy ? Array(results.all.suffix(1)) : results.all)
    }

    // MARK: Arrays

    static let arrappend: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        try insert(from: 3, at: nil, &keyspace, request, &context, &reply)
    }

    static let arrinsert: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let index = Int(try request[3].integerArgument())
        try insert(from: 4, at: index, &keyspace, request, &context, &reply)
    }

    private static func insert(
        from firstValue: Int, at index: Int?, _ keyspace: inout Keyspace,
        _ request: borrowing Request, _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var call = try JSONCall(request, &context)
        try JSONPrecheck.check(
            valuesAt: firstValue..<request.count, of: request, in: keyspace, &context
        ) {
            document, path throws(JSONError) in
            let nodes = try document.select(path)
            return document.depth(ofElementsIn: nodes)
        }
        var values: [JSONValue] = []
        for position in firstValue..<request.count {
            values.append(try call.value(request[position], &context))
        }
        let insertion = JSONDocument.Insertion(values)
        let (path, results) = try update(.array, &keyspace, request, &call, &context) {
            document, node, splices throws(JSONError) in
            .integer(try document.insert(insertion, into: node, at: index, &splices))
        }
        JSONReply.write(results, for: path, to: &reply)
    }

    static let arrpop: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 4 else { throw .syntax }
        let index = request.count > 3 ? Int(try request[3].integerArgument()) : -1
        var call = try JSONCall(request, &context)
        let (path, results) = try update(.array, &keyspace, request, &call, &context) {
            document, node, splices throws(JSONError) in
            guard let range = try document.pop(from: node, at: index, &splices) else {
                return .null
            }
            return .text(try document.copy(range))
        }
        JSONReply.write(results, for: path, to: &reply)
    }

    static let arrtrim: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let start = Int(try request[3].integerArgument())
        let stop = Int(try request[4].integerArgument())
        var call = try JSONCall(request, &context)
        let (path, results) = try update(.array, &keyspace, request, &call, &context) {
            document, node, splices throws(JSONError) in
            .integer(try document.trim(node, from: start, through: stop, &splices))
        }
        JSONReply.write(results, for: path, to: &reply)
    }

    // MARK: Scalars

    static let strappend: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 4 else { throw .syntax }
        var call = try JSONCall(request, &context)
        try JSONPrecheck.check(operandOf: request, &context)
        let value = try call.value(request[request.count - 1], &context)
        guard value.kind == .string else {
            throw CommandError("ERR the value is not a JSON string")
        }
        let contents = Array(value.text.dropFirst().dropLast())
        let addedByteCount = JSONString.byteCount(of: value.text.span)
        let (path, results) = try update(
            .string, pathIndex: request.count == 4 ? 2 : request.count, &keyspace, request, &call,
            &context
        ) { document, node, splices throws(JSONError) in
            let range = try document.range(of: node)
            splices.replace(range.upperBound - 1..<range.upperBound - 1, with: contents)
            return .integer(
                try document.byteCount(ofStringAt: range) + addedByteCount)
        }
        JSONReply.write(results, for: path, to: &reply)
    }

    static let toggle: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var call = try JSONCall(request, &context)
        let texts = [Array("false".utf8), Array("true".utf8)]
        let (path, results) = try update(.boolean, &keyspace, request, &call, &context) {
            document, node, splices throws(JSONError) in
            let value = document.text[node.start] == UInt8(ascii: "t") ? 0 : 1
            splices.replace(try document.range(of: node), with: texts[value])
            return .integer(value)
        }
        if path.isLegacy, case .integer(let value) = results[0] { return reply.bulk(texts[value]) }
        JSONReply.write(results, for: path, to: &reply)
    }

    static let numincrby = arithmetic { value, operand throws(JSONError) in
        try value.adding(operand)
    }

    static let nummultby = arithmetic { value, operand throws(JSONError) in
        try value.multiplied(by: operand)
    }

    private static func arithmetic(
        _ operation: @escaping @Sendable (JSONNumber, JSONNumber) throws(JSONError) -> JSONNumber
    ) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            var call = try JSONCall(request, &context)
            try JSONPrecheck.check(operandOf: request, &context)
            let value = try call.value(request[3], &context)
            guard value.kind == .number else {
                throw CommandError("ERR the value is not a JSON number")
            }
            let operand = JSONNumber(value.text.span)
            let (path, results) = try update(.number, &keyspace, request, &call, &context) {
                document, node, splices throws(JSONError) in
                let number = try operation(document.number(at: node), operand)
                if case .double = number { try document.meter.charge(8 * JSONNumber.work) }
                splices.replace(try document.range(of: node), with: number.text)
                return .number(number)
            }
            if !reply.isDiscarding { write(numbers: results, for: path, to: &reply) }
        }
    }

    /// RESP2 gets JSON text. RESP3 gets an array for either syntax of paths.
    private static func write(
        numbers results: [JSONReply], for path: JSONPath, to reply: inout ReplyWriter
    ) {
        guard reply.version == .two else {
            reply.array(results.count)
            for result in results { result.write(to: &reply) }
            return
        }
        var text: [UInt8] = []
        for result in results {
            if !text.isEmpty { text.append(UInt8(ascii: ",")) }
            if case .number(let number) = result {
                text += number.text
            } else {
                text += "null".utf8
            }
        }
        if path.isLegacy { reply.bulk(text) } else { reply.bulk(bracketing: text.span) }
    }
}
