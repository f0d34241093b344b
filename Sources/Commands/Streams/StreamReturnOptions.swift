import Primitives
import RESP

/// The arguments of `XNACK` behind the group.
package struct StreamReturnOptions {
    private enum Mode {
        case silent
        case fail
        case fatal
    }

    private let mode: Mode
    private var givenCount: Int?
    /// How long entries wait in a work queue; `nil`: as its settings say.
    package private(set) var delay: Int64?
    private var givenReason: [UInt8]?
    /// Whether entries become pending that weren't.
    package private(set) var isForced = false
    package private(set) var owner = DeliveryOwner.any
    /// Where the IDs are.
    package private(set) var ids = 0..<0

    private static let reasonByteLimit = 1 << 10

    /// Whether a work queue may give the entries up, and whether it must.
    package var mayFail: Bool { mode != .silent }
    package var isFatal: Bool { mode == .fatal }

    /// Why a work queue gives an entry up.
    package var reason: [UInt8] { givenReason ?? Array((mode == .fatal ? "fatal" : "failed").utf8) }

    /// Checks that nothing is asked for that only a work queue can do.
    package func checkOfRedis() throws(CommandError) {
        guard delay == nil, givenReason == nil else {
            throw CommandError(
                "ERR DELAY and REASON are for work queues: STREAM.SET key GROUP name makes one")
        }
    }

    package init(parsing request: borrowing Request, featureVersion: UInt16) throws(CommandError) {
        if request[3].equalsIgnoringCase("silent") {
            mode = .silent
        } else if request[3].equalsIgnoringCase("fail") {
            mode = .fail
        } else if request[3].equalsIgnoringCase("fatal") {
            mode = .fatal
        } else {
            throw CommandError("ERR mode must be SILENT, FAIL, or FATAL")
        }
        var index = 4
        while index < request.count {
            let hasNext = index + 1 < request.count
            if hasNext, request[index].equalsIgnoringCase("ids") {
                ids = try Self.ids(request, index + 1)
                index = ids.upperBound
            } else if request[index].equalsIgnoringCase("force") {
                isForced = true
                index += 1
            } else if hasNext, request[index].equalsIgnoringCase("retrycount") {
                let count = try request[index + 1].integerArgument()
                guard count >= 0 else {
                    throw CommandError("ERR Invalid RETRYCOUNT value, must be >= 0")
                }
                givenCount = Int(count)
                index += 2
            } else if hasNext, request[index].equalsIgnoringCase("delay") {
                delay = try request[index + 1].duration("DELAY")
                index += 2
            } else if hasNext, request[index].equalsIgnoringCase("reason") {
                guard request[index + 1].count <= Self.reasonByteLimit else {
                    throw CommandError("ERR REASON must have at most \(Self.reasonByteLimit) bytes")
                }
                givenReason = request.copy(index + 1)
                index += 2
            } else if let named = try DeliveryOwner.parse(
                request, at: index, featureVersion: featureVersion)
            {
                owner = named
                index += named.wordCount
            } else {
                throw .unrecognizedOption(request[index], of: "XNACK")
            }
        }
        guard !ids.isEmpty else { throw CommandError("ERR syntax error, expected IDS keyword") }
        try request.checkStreamIDs(ids)
    }

    private static func ids(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Range<Int> {
        guard let count = request[index].decimalInteger(), 1...Int64(Int32.max) ~= count else {
            throw CommandError("ERR numids must be a positive integer")
        }
        guard count <= Int64(request.count - index - 1) else {
            throw CommandError("ERR number of IDs doesn't match numids")
        }
        return index + 1..<index + 1 + Int(count)
    }

    /// How often an entry counts as delivered, which so far was `count`.
    package func deliveryCount(after count: Int) -> Int {
        if let givenCount { return givenCount }
        switch mode {
        case .silent: return max(count - 1, 0)
        case .fail: return count
        case .fatal: return .max
        }
    }
}

extension CommandError {
    package static func unrecognizedOption(_ word: Span<UInt8>, of command: String) -> CommandError
    {
        let text = String(decoding: [UInt8](copying: word), as: UTF8.self)
        return CommandError("ERR Unrecognized \(command) option '\(text)'")
    }
}
