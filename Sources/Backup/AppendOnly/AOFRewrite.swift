import Commands
import Primitives
import RESP

/// How a logged command must change before ``AOFReplay`` can run it.
///
/// Relative TTLs become absolute, because the replay's clock stands still. Redis 6 logs one for `RESTORE`, and tools write others.
enum AOFRewrite {
    /// Argument 2 is a TTL, and `name` is the command that takes a deadline there.
    case deadline(name: String, unitMilliseconds: Int64)
    case setWithTTL(unitMilliseconds: Int64)
    /// `EX` or `PX` may be among the options, from this argument on.
    case options(from: Int)
    /// The same, behind a count of pairs.
    case optionsAfterPairs
    case restore
    /// Redis logs options of `XADD` and `XTRIM` in combinations that it refuses from clients.
    case streamOptions

    init?(command name: String) {
        switch name {
        case "expire", "hexpire", "sexpire":
            self = .deadline(name: name.dropLast(6) + "pexpireat", unitMilliseconds: 1000)
        case "pexpire", "hpexpire", "spexpire":
            self = .deadline(name: name + "at", unitMilliseconds: 1)
        case "setex": self = .setWithTTL(unitMilliseconds: 1000)
        case "psetex": self = .setWithTTL(unitMilliseconds: 1)
        case "set": self = .options(from: 3)
        case "getex", "hgetex", "hsetex", "saddex", "increx": self = .options(from: 2)
        case "msetex": self = .optionsAfterPairs
        case "restore": self = .restore
        case "xadd", "xtrim": self = .streamOptions
        default: return nil
        }
    }

    /// Returns the words to run instead, which may be none, or `nil`. The request must have its command's arity.
    ///
    /// - Throws: When a TTL is no number in range.
    func apply(to request: borrowing Request, now: Int64, dropsProducer: inout Bool)
        throws(CommandError) -> [[UInt8]]?
    {
        func absolute(_ ttl: Span<UInt8>, _ unit: Int64) throws(CommandError) -> [UInt8] {
            let limit = Int64.max / 4 / unit
            guard let count = ttl.decimalInteger(), -limit...limit ~= count else {
                throw CommandError("ERR invalid expire time")
            }
            return Array(String(now + count * unit).utf8)
        }
        var words: [[UInt8]]
        switch self {
        case .deadline(let name, let unit):
            words = request.allWords
            (words[0], words[2]) = (Array(name.utf8), try absolute(request[2], unit))
        case .setWithTTL(let unit):
            words = [
                Array("set".utf8), request.copy(1), request.copy(3), Array("pxat".utf8),
                try absolute(request[2], unit),
            ]
        case .options(let start):
            guard let index = Self.relativeOption(in: request, from: start) else { return nil }
            let unit: Int64 = request[index].equalsIgnoringCase("ex") ? 1000 : 1
            words = request.allWords
            words[index] = Array("pxat".utf8)
            words[index + 1] = try absolute(request[index + 1], unit)
        case .optionsAfterPairs:
            guard let count = request[1].decimalInteger(), 0..<Int64(request.count) ~= count
            else { return nil }
            return try Self.options(from: 2 + 2 * Int(count))
                .apply(to: request, now: now, dropsProducer: &dropsProducer)
        case .restore:
            for index in 4..<request.count where request[index].equalsIgnoringCase("absttl") {
                return nil
            }
            guard request[2].decimalInteger() != 0 else { return nil }
            words = request.allWords + [Array("absttl".utf8)]
            words[2] = try absolute(request[2], 1)
        case .streamOptions:
            return Self.withoutLoggedOptions(request, now: now, dropsProducer: &dropsProducer)
        }
        return words
    }

    private static func relativeOption(in request: borrowing Request, from start: Int) -> Int? {
        var index = start
        while index + 1 < request.count {
            let word = request[index]
            if word.equalsIgnoringCase("ex") || word.equalsIgnoringCase("px") { return index }
            if word.equalsIgnoringCase("fields") || word.equalsIgnoringCase("members") { break }
            // `IFEQ` and its like have any value behind them.
            index += word.count > 2 && word.extracting(first: 2).equalsIgnoringCase("if") ? 2 : 1
        }
        return nil
    }

    /// An approximate trim is logged as an exact one, with a `LIMIT` that no longer applies. `IDMP` is logged with the ID that it led to,
    /// or with `*` if the entry was a duplicate.
    private static func withoutLoggedOptions(
        _ request: borrowing Request, now: Int64, dropsProducer: inout Bool
    )
        -> [[UInt8]]?
    {
        var dropped: [Range<Int>] = []
        var (index, isIdempotent) = (2, false)
        // The options end at the entry's ID.
        while index + 1 < request.count {
            let word = request[index]
            var count = 1
            if word.equalsIgnoringCase("maxlen") || word.equalsIgnoringCase("minid") {
                count = request[index + 1].is("=") || request[index + 1].is("~") ? 3 : 2
            } else if word.equalsIgnoringCase("limit") {
                count = 2
                dropped.append(index..<index + count)
            } else if word.equalsIgnoringCase("idmp") || word.equalsIgnoringCase("idmpauto") {
                count = word.count == 4 ? 3 : 2
                dropped.append(index..<index + count)
                (dropsProducer, isIdempotent) = (true, true)
            } else if word.is("*") {
                if isIdempotent { return [] }
                var words = request.allWords
                words[index] = Array("\(now)-*".utf8)
                return words
            } else if word.isEmpty || word[0] <= UInt8(ascii: "9") {
                break
            }
            index += count
        }
        guard !dropped.isEmpty else { return nil }
        return request.allWords.enumerated().filter { word in
            !dropped.contains { $0.contains(word.offset) }
        }.map(\.element)
    }
}

extension Request {
    fileprivate var allWords: [[UInt8]] {
        var words: [[UInt8]] = []
        for index in 0..<count { words.append(copy(index)) }
        return words
    }
}
