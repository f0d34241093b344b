import Commands
import JSON
import Keyspace
import Primitives
import RESP

/// Checks the path and the nesting of a large request before its values are parsed.
///
/// It refuses only requests that would fail anyway, and has its own meter, so that it uses none of their work limit.
/// A request with two faults may get the other error, so the checks depend on the feature version.
enum JSONPrecheck {
    /// Parsing a smaller request takes a few milliseconds at most.
    @inline(__always) static var minimumByteCount: Int { 256 << 10 }

    @inline(never)
    static func check(document text: Span<UInt8>, _ context: borrowing ExecutionContext)
        throws(CommandError)
    {
        if context.featureVersion >= FeatureVersion.pathFilters { _ = try depth(of: text) }
    }

    /// For `COMMAND key [path] value …`, whose value is not stored as it is.
    static func check(operandOf request: borrowing Request, _ context: inout ExecutionContext)
        throws(CommandError)
    {
        guard applies(to: request, context) else { return }
        var call = try JSONCall(request, &context)
        if request.count > 3 { _ = try call.path(at: 2, of: request, &context) }
        _ = try depth(of: request[min(3, request.count - 1)])
    }

    /// For `COMMAND key path …`. `targetDepth` returns how many containers would enclose the values at their deepest place.
    static func check(
        valuesAt indices: Range<Int>, of request: borrowing Request,
        in keyspace: borrowing Keyspace, _ context: inout ExecutionContext,
        targetDepth: (inout JSONDocument, JSONPath) throws(JSONError) -> Int
    ) throws(CommandError) {
        guard applies(to: request, context) else { return }
        var call = try JSONCall(request, &context)
        let path = try call.path(at: 2, of: request, &context)
        var room = JSONLimits.depth
        for index in indices {
            room = min(room, JSONLimits.depth - (try depth(of: request[index])))
        }
        // A new element lies one level below its match.
        guard path.depths.upperBound + 1 > room else { return }
        let place = keyspace.locate(request[1], slot: context.slot, now: context.now)
        guard place.type == .json else { return }
        try call.open(at: place, in: keyspace, &context) { document throws(JSONError) in
            guard try targetDepth(&document, path) <= room else { throw .tooDeep }
        }
    }

    /// For `JSON.MSET`. It needs no document, because a path without a match fails too.
    static func check(triplesOf request: borrowing Request, _ context: inout ExecutionContext)
        throws(CommandError)
    {
        guard applies(to: request, context) else { return }
        var call = try JSONCall(request, &context)
        for index in stride(from: 2, to: request.count, by: 3) {
            let room = JSONLimits.depth - (try depth(of: request[index + 1]))
            // A path has no more segments than bytes.
            guard request[index].count > room else { continue }
            guard try call.path(at: index, of: request, &context).depths.lowerBound <= room else {
                throw CommandError(JSONError.tooDeep)
            }
        }
    }

    /// For one large value of `JSON.MSET`, whose path may descend in `text`.
    static func check(
        _ value: Span<UInt8>, at path: JSONPath, in text: Span<UInt8>, of call: JSONCall,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        guard path.depths.count > 1 else { return }
        let room = JSONLimits.depth - (try depth(of: value))
        var trial = call
        try trial.open(text, &context) { document throws(JSONError) in
            guard try document.depth(of: document.targets(of: path)) <= room else { throw .tooDeep }
        }
    }

    @inline(__always)
    private static func applies(
        to request: borrowing Request, _ context: borrowing ExecutionContext
    ) -> Bool {
        request.bytes.count >= minimumByteCount
            && context.featureVersion >= FeatureVersion.pathFilters
    }

    private static func depth(of text: Span<UInt8>) throws(CommandError) -> Int {
        do { return try JSONNesting(of: text).depth } catch { throw CommandError(error) }
    }
}
