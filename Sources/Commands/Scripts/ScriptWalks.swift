import Keyspace
import Primitives
import RESP

/// `SCAN`, `KEYS` and their like in a script. Outside one, their pages and their order go by how a replica keeps its data. Here
/// each answers everything at once, in an order that all replicas have. From ``FeatureVersion/longCommands``,
/// ``ScriptPages`` runs them instead.
package enum ScriptWalks {
    package enum Substitute: Equatable, Sendable {
        case keys, scan, randomKey, memoryUsage
        case members(ValueType)
    }

    /// In units of a script's work.
    static let workOfElement = 16

    /// What runs a command in a script in the place of its own body.
    package static func body(of command: Command) -> ReadBody? {
        guard case .perReplica(let substitute?) = command.behavior.replica else { return nil }
        return switch substitute {
        case .keys: byFeatureVersion(keys, paged: ScriptPages.keys)
        case .scan: byFeatureVersion(scan, paged: ScriptPages.scan)
        case .randomKey: byFeatureVersion(randomkey, paged: ScriptPages.randomkey)
        case .members(let type): byFeatureVersion(scan(type), paged: ScriptPages.scan(type))
        case .memoryUsage: MemoryUsage.logical
        }
    }

    /// Whether scripts of a feature version may call a command that has a ``body(of:)``.
    package static func allows(_ command: borrowing Command, at featureVersion: UInt16) -> Bool {
        featureVersion >= FeatureVersion.longCommands
            || command.behavior.replica != .perReplica(.memoryUsage)
    }

    private static func byFeatureVersion(_ whole: @escaping ReadBody, paged: @escaping ReadBody)
        -> ReadBody
    {
        { keyspace, request, context, reply throws(CommandError) in
            let body = context.featureVersion >= FeatureVersion.longCommands ? paged : whole
            try body(keyspace, request, &context, &reply)
        }
    }

    /// Counts the passing of elements, or refuses it if there are too many.
    package static func willPass(
        _ count: Int, unitsEach: Int = workOfElement, _ context: inout ExecutionContext
    ) throws(CommandError) {
        let limit = Int(context.scriptTerms.workLimit) / unitsEach
        guard count <= limit else {
            // That aborts the script, whereas the error alone would keep its writes.
            if !context.hasElementLimits { context.report.add(commonWork: endingWork(context)) }
            throw CommandError(
                "ERR in a script the command passes all \(count) elements at once, and "
                    + "script-work-limit is enough for \(limit): send it outside the script.")
        }
        try context.willWork(count * unitsEach * ScriptTerms.workOfUnit)
        context.report.add(commonWork: count * unitsEach * ScriptTerms.workOfUnit)
    }

    /// So many bytes to match and to copy end the script, whatever the reply is: a walk may stop there.
    private static func endingWork(_ context: borrowing ExecutionContext) -> Int {
        (Int(context.scriptTerms.workLimit) + 1) * ScriptTerms.workOfUnit
    }

    private static func sortedKeys(
        _ filter: ScanFilter, in keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> [[UInt8]] {
        try willPass(keyspace.keyCount, &context)
        context.noteUncertainDeadlines(in: keyspace)
        let ending = endingWork(context)
        var budget = ScanBudget(keyCount: .max, work: ending)
        var keys: [[UInt8]] = []
        _ = keyspace.scan(
            from: .beginning, budget: &budget, filter: filter, now: context.now, into: &keys)
        context.report.add(commonWork: keys.reduce(ending - budget.work) { $0 + $1.count })
        guard !budget.isUsedUp else { return [] }
        try willPass(keyspace.keyCount + 4 * keys.count, &context)
        return keys.sorted { $0.span.order(to: $1.span) < 0 }
    }

    private static let keys: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let filter = ScanFilter(pattern: try GlobPattern(argument: request[1]))
        ScanRequest.answer(keys: try sortedKeys(filter, in: keyspace, &context), into: &reply)
    }

    private static let scan: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let keys = try sortedKeys(ScanRequest(parsing: request).filter, in: keyspace, &context)
        ScanRequest.answer(next: nil, keys: keys, into: &reply)
    }

    private static let randomkey: ReadBody = { keyspace, _, context, reply throws(CommandError) in
        let keys = try sortedKeys(ScanFilter(pattern: nil), in: keyspace, &context)
        var generator = SeededGenerator(seed: context.seed)
        if keys.isEmpty { reply.null() } else { reply.bulk(keys[generator.below(keys.count)]) }
    }

    private static func scan(_ type: ValueType) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            guard ScanRequest.cursorNumber(request[2]) != nil else { throw .invalidCursor }
            let place =
                type == .hash
                ? try context.locateFields(request[1], in: keyspace)
                : try context.locate(request[1], of: type, in: keyspace)
            guard place.isPresent else {
                return ScanRequest.answer(next: 0, found: [], into: &reply)
            }
            let options = try ElementScanOptions(
                parsing: request, for: type, featureVersion: context.featureVersion)
            var found: [[UInt8]] = []
            let ending = endingWork(context)
            var work = 0
            func takes(_ name: Span<UInt8>, valueByteCount: Int) -> Bool {
                work += options.work(for: name)
                guard work < ending, options.matches(name) else { return false }
                work += name.count + valueByteCount
                return work < ending
            }
            if type == .hash {
                try willPass(keyspace.fieldCount(at: place), &context)
                keyspace.forEachField(at: place) { name, value in
                    guard takes(name, valueByteCount: options.withValues ? value.count : 0) else {
                        return
                    }
                    found.append([UInt8](copying: name))
                    if options.withValues { found.append([UInt8](copying: value)) }
                }
            } else {
                guard options.withValues else { throw .syntax }
                let elements = keyspace.elements(at: place)
                try willPass(elements.count, &context)
                elements.forEach(at: elements.positions) { member, score in
                    guard takes(member, valueByteCount: 0) else { return work < ending }
                    found.append([UInt8](copying: member))
                    if type == .sortedSet { found.append(DoubleText.write(score)) }
                    return true
                }
            }
            context.report.add(commonWork: work)
            ScanRequest.answer(next: 0, found: found, into: &reply)
        }
    }
}
