import Commands
import JSON
import Keyspace
import Primitives
import RESP

/// The metered part of one `JSON.*` command. It reports the work to the context, and turns a pause into a suspension.
///
/// Any method may suspend the command, which must not have changed anything yet.
struct JSONCall {
    private var meter: WorkMeter

    init(_ request: borrowing Request, _ context: inout ExecutionContext) throws(CommandError) {
        meter = WorkMeter(pauseLimit: context.inlineWork)
        try admit(byteCount: request.bytes.count, &context)
    }

    mutating func run<Result>(
        _ context: inout ExecutionContext, _ body: (inout WorkMeter) throws(JSONError) -> Result
    ) throws(CommandError) -> Result {
        let workBefore = meter.work
        defer {
            if !context.report.isSuspended {
                context.report.work += meter.work - workBefore
                context.report.commonWork = max(context.report.commonWork, meter.work)
            }
        }
        do throws(JSONError) {
            return try body(&meter)
        } catch {
            if error == .paused { try context.willWork(.max) }
            throw CommandError(error)
        }
    }

    /// Allows work in proportion to a document. Call it once for each.
    mutating func admit(byteCount: Int, _ context: inout ExecutionContext) throws(CommandError) {
        try run(&context) { meter throws(JSONError) in try meter.admit(byteCount: byteCount) }
    }

    /// Runs `body` on a document that is present.
    mutating func open<Result>(
        at place: borrowing Place, in keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext,
        _ body: (inout JSONDocument) throws(JSONError) -> Result
    ) throws(CommandError) -> Result {
        try admit(byteCount: keyspace.bytes(at: place).count, &context)
        var scannedByteCount = 0
        let result = try run(&context) { meter throws(JSONError) in
            var document = keyspace.document(at: place, meter: meter)
            defer { (meter, scannedByteCount) = (document.meter, document.longScanByteCount) }
            return try body(&document)
        }
        if scannedByteCount > 0 {
            // An outline is optional, so it doesn't use the higher limit of a read that can't move to a worker thread.
            let limit =
                context.inlineWork == .max
                ? .max : min(context.inlineWork, ExecutionContext.standardInlineWork)
            context.report.work += keyspace.noteScans(
                byteCount: scannedByteCount, at: place, workLimit: limit - context.report.work)
        }
        return result
    }

    /// Runs `body` on a text that has been admitted.
    mutating func open<Result>(
        _ text: Span<UInt8>, _ context: inout ExecutionContext,
        _ body: (inout JSONDocument) throws(JSONError) -> Result
    ) throws(CommandError) -> Result {
        try run(&context) { meter throws(JSONError) in
            var document = JSONDocument(text, meter: meter)
            defer { meter = document.meter }
            return try body(&document)
        }
    }

    // MARK: Arguments

    /// The path at `index`, or the root if the request ends before it.
    mutating func path(
        at index: Int, of request: borrowing Request, _ context: inout ExecutionContext
    ) throws(CommandError) -> JSONPath {
        guard index < request.count else { return .legacyRoot }
        let (text, featureVersion) = (request[index], context.featureVersion)
        return try run(&context) { meter throws(JSONError) in
            try meter.charge(min(text.count, JSONLimits.pathByteCount) * JSONPath.workPerByte)
            return try JSONPath(parsing: text, featureVersion: featureVersion)
        }
    }

    /// Refuses a path that is past a limit before any of the command's other paths is parsed.
    func precheck(
        pathsAt indices: some Sequence<Int>, of request: borrowing Request,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        guard context.featureVersion >= FeatureVersion.pathFilters else { return }
        var byteCount = 0
        for index in indices {
            guard request[index].count <= JSONLimits.pathByteCount else {
                throw CommandError(JSONError.pathTooLong)
            }
            byteCount += request[index].count
        }
        try context.willWork(byteCount * JSONPath.workPerByte)
        for index in indices {
            do { try JSONPath.precheck(request[index]) } catch {
                // Otherwise the parser's charge covers the check, in which only regular expressions are costly.
                let hasPattern = indices.contains {
                    request[$0].occurrences(of: UInt8(ascii: "~")) > 0
                }
                context.report.add(commonWork: byteCount * (hasPattern ? JSONPath.workPerByte : 1))
                throw CommandError(error)
            }
        }
    }

    mutating func value(_ text: Span<UInt8>, _ context: inout ExecutionContext)
        throws(CommandError) -> JSONValue
    {
        try run(&context) { meter throws(JSONError) in
            try meter.charge(4 * WorkMeter.nodeWork + text.count * JSONScanner.workPerByte)
            return try JSONValue(parsing: text)
        }
    }

    // MARK: Changes

    /// Returns the size of a document's next version. Growth beyond the `broughtByteCount` of the request counts as made bytes.
    mutating func resolve(
        _ splices: inout JSONSplices, byteCount: Int, broughtByteCount: Int,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Int {
        let result = try run(&context) { meter throws(JSONError) in
            try splices.resolve(byteCount: byteCount, meter: &meter)
        }
        try context.willMake(max(0, result - byteCount - broughtByteCount))
        return result
    }

    /// Applies splices, if there are any, to the document at `place`.
    mutating func commit(
        _ splices: inout JSONSplices, of request: borrowing Request, at place: inout Place,
        in keyspace: inout Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        guard !splices.isEmpty else { return }
        _ = try resolve(
            &splices, byteCount: keyspace.bytes(at: place).count,
            broughtByteCount: request.bytes.count, &context)
        keyspace.apply(splices, at: &place)
    }
}

extension Keyspace {
    /// The splices must have been resolved.
    mutating func apply(_ splices: JSONSplices, at place: inout Place) {
        for step in splices.steps(in: bytes(at: place)) {
            let text = step.text
            splice(step.range, with: text.span, at: &place)
        }
    }
}

extension CommandError {
    init(_ error: JSONError) { self.init("ERR \(error.message)") }

    static let noDocument = CommandError(
        "ERR could not perform this operation on a key that doesn't exist")
}

extension JSONError {
    /// For the path at `index` of the request.
    static func noMatch(at index: Int, of request: borrowing Request) -> JSONError {
        guard index < request.count else { return JSONError("Path '.' does not exist") }
        let path = [UInt8](copying: request[index].extracting(first: 128))
        return JSONError("Path '\(String(decoding: path, as: UTF8.self))' does not exist")
    }

    static func wrongKind(_ found: JSONKind, expected: JSONKind) -> JSONError {
        JSONError(
            "wrong type of path value: expected \(expected.rawValue), found \(found.rawValue)")
    }
}
