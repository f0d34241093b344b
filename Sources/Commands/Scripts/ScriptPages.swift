import Keyspace
import Primitives
import RESP

/// The scan commands, `KEYS` and `RANDOMKEY` in scripts, from ``FeatureVersion/longCommands``.
///
/// Replies and counted work are equal on all replicas, and the work is that of the page.
enum ScriptPages {
    /// `RANDOMKEY` draws among this many neighbours in hash order, which evens out the gaps between their hashes.
    private static let sampleCount = 16
    private static let keysPerPage = 256

    /// Collects by pages, so that all replicas meet a limit at the same key.
    static let keys: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let pattern = try GlobPattern(argument: request[1])
        context.noteUncertainDeadlines(in: keyspace)
        var meter = PageMeter()
        try meter.willExamine(keyspace.keyCount, &context)
        var found: [[UInt8]] = []
        var cursor: UInt64 = 0
        repeat {
            cursor = keyspace.keyPage(from: cursor, count: keysPerPage, now: context.now) {
                key, type in
                guard meter.admits(key.count + pattern.work(for: key.count), &context),
                    type != nil, pattern.matches(key), meter.keeps(key.count, &context)
                else { return }
                found.append([UInt8](copying: key))
            }
        } while cursor != 0 && meter.refusal == nil
        // Sorting a key costs about as much as examining four.
        try meter.willExamine(4 * found.count, &context)
        found.sort { $0.span.order(to: $1.span) < 0 }
        ScanRequest.answer(keys: found, into: &reply)
    }

    static let scan: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let scan = try ScanRequest(parsing: request)
        context.noteUncertainDeadlines(in: keyspace)
        var meter = PageMeter()
        try meter.willExamine(min(scan.count, keyspace.keyCount), &context)
        let pattern = scan.filter.pattern
        var found: [[UInt8]] = []
        let next = keyspace.keyPage(from: scan.cursor.rawValue, count: scan.count, now: context.now)
        {
            key, type in
            guard meter.admits(key.count + (pattern?.work(for: key.count) ?? 0), &context),
                let type, scan.filter.matches(key, of: type), meter.keeps(key.count, &context)
            else { return }
            found.append([UInt8](copying: key))
        }
        try meter.settle(&context)
        ScanRequest.answer(next: next, found: found, into: &reply)
    }

    /// `HSCAN`, `SSCAN` or `ZSCAN`.
    static func scan(_ type: ValueType) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            guard let cursor = ScanRequest.cursorNumber(request[2]) else { throw .invalidCursor }
            let place =
                type == .hash
                ? try context.locateFields(request[1], in: keyspace)
                : try context.locateElements(request[1], of: type, in: keyspace)
            guard place.isPresent else {
                return ScanRequest.answer(next: 0, found: [], into: &reply)
            }
            let options = try ElementScanOptions(
                parsing: request, for: type, featureVersion: context.featureVersion)
            guard options.withValues || type == .hash else { throw .syntax }
            var meter = PageMeter()
            try meter.willExamine(keyspace.pageSize(at: place, count: options.count), &context)
            var found: [[UInt8]] = []
            let next: UInt64
            if type == .hash {
                next = keyspace.fieldPage(at: place, from: cursor, count: options.count) {
                    name, value in
                    guard meter.admits(name.count + options.work(for: name), &context),
                        options.matches(name), meter.keeps(name.count, &context)
                    else { return }
                    found.append([UInt8](copying: name))
                    if options.withValues, meter.admits(value.count, &context),
                        meter.keeps(value.count, &context)
                    {
                        found.append([UInt8](copying: value))
                    }
                }
            } else {
                next = keyspace.memberPage(at: place, from: cursor, count: options.count) {
                    member, score in
                    guard meter.admits(member.count + options.work(for: member), &context),
                        options.matches(member), meter.keeps(member.count, &context)
                    else { return }
                    found.append([UInt8](copying: member))
                    if options.withScores, meter.keeps(0, &context) {
                        found.append(DoubleText.write(score))
                    }
                }
            }
            try meter.settle(&context)
            ScanRequest.answer(next: next, found: found, into: &reply)
        }
    }

    /// Draws from a page at a random cursor. Pages wrap around, and double in size while they hold no visible key.
    static let randomkey: ReadBody = { keyspace, _, context, reply throws(CommandError) in
        context.noteUncertainDeadlines(in: keyspace)
        var generator = SeededGenerator(seed: context.seed)
        var cursor = keyspace.keyCount <= sampleCount ? 0 : generator.next()
        var lapsLeft = cursor == 0 ? 1 : 2
        var meter = PageMeter()
        var count = sampleCount
        var seenCount = 0
        var drawn: [UInt8]?
        repeat {
            try meter.willExamine(min(count, keyspace.keyCount), &context)
            cursor = keyspace.keyPage(from: cursor, count: count, now: context.now) { key, type in
                guard meter.admits(key.count, &context), type != nil else { return }
                seenCount += 1
                if generator.below(seenCount) == 0 { drawn = [UInt8](copying: key) }
            }
            if cursor == 0 { lapsLeft -= 1 } else { count *= 2 }
        } while lapsLeft > 0 && (drawn == nil || cursor == 0)
        try meter.settle(&context)
        if let drawn { reply.bulk(drawn) } else { reply.null() }
    }
}

/// Declares a page's work to ``ScriptWalks/willPass(_:unitsEach:_:)`` before it is done.
///
/// The sizes of elements only become known during the scan, so the total is declared again whenever it is about to double. The
/// script is charged the largest total (``CommandReport/commonWork``).
private struct PageMeter {
    private static let workOfElement = ScriptWalks.workOfElement * ScriptTerms.workOfUnit
    private static let overheadByteCount = 64

    private var keptByteCount = 0
    /// In bytes worked on.
    private var work = 0
    private var declaredWork = 0
    /// Kept for ``settle(_:)``, since visitors can't throw.
    private(set) var refusal: CommandError?

    mutating func willExamine(_ count: Int, _ context: inout ExecutionContext) throws(CommandError)
    {
        work += count * Self.workOfElement
        try settle(&context)
    }

    /// Counts bytes that are about to be matched or copied, and returns whether to go ahead.
    mutating func admits(_ byteCount: Int, _ context: inout ExecutionContext) -> Bool {
        work += byteCount
        if work > 2 * declaredWork {
            do throws(CommandError) { try settle(&context) } catch { refusal = error }
        }
        return refusal == nil
    }

    /// Counts an admitted string of the reply against the script's memory, and returns whether it fits. If not, the script is aborted.
    mutating func keeps(_ byteCount: Int, _ context: inout ExecutionContext) -> Bool {
        keptByteCount += byteCount + Self.overheadByteCount
        guard keptByteCount > context.scriptMemoryLeft else { return true }
        context.scriptMemoryLeft = -1
        refusal = CommandError("ERR the reply exceeds the script's memory limit")
        return false
    }

    /// Declares all work so far, or throws an earlier refusal.
    mutating func settle(_ context: inout ExecutionContext) throws(CommandError) {
        if let refusal { throw refusal }
        try ScriptWalks.willPass(work / Self.workOfElement, &context)
        declaredWork = work
    }
}
