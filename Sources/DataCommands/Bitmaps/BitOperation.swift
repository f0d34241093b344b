import Commands
import Keyspace
import RESP

/// `BITOP`: a request that has been checked, and the string that it makes.
struct BitOperation {
    private enum Kind: String, CaseIterable {
        case and, or, xor, not, diff, diff1, andor, one

        /// Whether the first source is compared with the union of the others.
        var setsFirstApart: Bool { self == .diff || self == .diff1 || self == .andor }
    }

    /// The limits for one source and for all together below ``FeatureVersion/longCommands``.
    private static let sourceByteLimit = 64 << 20
    private static let totalByteLimit = 512 << 20
    private static let firstSource = 3

    private let kind: Kind
    private var shortestByteCount = Int.max
    /// Of the result, and of the longest source.
    private var byteCount = 0
    private var totalByteCount = 0

    static let write: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let operation = try BitOperation(request, keyspace, &context)
        try context.willMake(operation.byteCount)
        try context.willDo(commonWork: operation.totalByteCount)
        let result = operation.result(request, keyspace, context)
        var place = context.locate(request[2], in: keyspace)
        if result.isEmpty {
            keyspace.remove(&place)
        } else {
            keyspace.setString(
                result.span, of: request[2], at: &place, deadline: Keyspace.noDeadline)
        }
        reply.integer(result.count)
    }

    static let weigh: WeighBody = { keyspace, request, context in
        (try? BitOperation(request, keyspace, &context).byteCount) ?? 0
    }

    private init(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        let word = request[1]
        guard let kind = Kind.allCases.first(where: { word.equalsIgnoringCase(text: $0.rawValue) })
        else { throw .syntax }
        self.kind = kind
        let sources = Self.firstSource..<request.count
        if kind == .not, sources.count > 1 {
            throw CommandError("ERR BITOP NOT must be called with a single source key.")
        }
        if kind.setsFirstApart, sources.count < 2 {
            throw CommandError(
                "ERR BITOP \(kind.rawValue.uppercased()) must be called with at least two source keys."
            )
        }
        try context.willPass(sources.count, of: .set)
        for index in sources {
            let place = try context.locate(request[index], of: .string, in: keyspace)
            let count = keyspace.stringOrEmpty(at: place).count
            shortestByteCount = min(shortestByteCount, count)
            byteCount = max(byteCount, count)
            totalByteCount += count
        }
        guard context.hasElementLimits else { return }
        guard byteCount <= Self.sourceByteLimit, totalByteCount <= Self.totalByteLimit else {
            throw CommandError(
                "ERR the sources are too large to be combined while all other clients wait; the most is "
                    + "\(Self.sourceByteLimit >> 20) MiB each and \(Self.totalByteLimit >> 20) MiB in all. Nothing was done"
            )
        }
    }

    private func result(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace, _ context: ExecutionContext
    ) -> [UInt8] {
        var result = [UInt8](repeating: kind == .and ? 0xff : 0, count: byteCount)
        // For `ONE`: the bits that exactly one source has are those of an odd number of them, less these.
        var repeated = [UInt8](repeating: 0, count: kind == .one ? byteCount : 0)
        // Backwards, so that the first source meets the union of the others.
        for index in (Self.firstSource..<request.count).reversed() {
            let place = keyspace.locate(request[index], slot: context.slot, now: context.now)
            let source = keyspace.stringOrEmpty(at: place)
            let step = kind.setsFirstApart && index > Self.firstSource ? .or : kind
            switch step {
            case .and, .andor: result.combine(source) { $0 & $1 }
            case .or: result.combine(source) { $0 | $1 }
            case .xor: result.combine(source) { $0 ^ $1 }
            case .not: result.combine(source) { ~$1 }
            case .diff: result.combine(source) { ~$0 & $1 }
            case .diff1: result.combine(source) { $0 & ~$1 }
            case .one:
                repeated.combine(source, result.span) { $0 | $1 & $2 }
                result.combine(source) { $0 ^ $1 }
            }
            if step == .diff || step == .andor { result.clear(from: source.count) }
        }
        if kind == .and { result.clear(from: shortestByteCount) }
        if kind == .one { result.combine(repeated.span) { $0 & ~$1 } }
        return result
    }
}

extension [UInt8] {
    /// Replaces as many bytes as `source` has, each by what `operation` makes of it and the source's byte.
    @inline(__always)
    fileprivate mutating func combine(_ source: Span<UInt8>, _ operation: (UInt8, UInt8) -> UInt8) {
        combine(source, source) { own, other, _ in operation(own, other) }
    }

    @inline(__always)
    fileprivate mutating func combine(
        _ first: Span<UInt8>, _ second: Span<UInt8>, _ operation: (UInt8, UInt8, UInt8) -> UInt8
    ) {
        var own = mutableSpan
        // The index is within all three. Without a check for each byte, the loop can use vector instructions.
        for index in 0..<Swift.min(own.count, Swift.min(first.count, second.count)) {
            unsafe own[unchecked: index] = operation(
                own[unchecked: index], first[unchecked: index], second[unchecked: index])
        }
    }

    fileprivate mutating func clear(from start: Int) {
        replaceSubrange(start..., with: repeatElement(0, count: count - start))
    }
}
