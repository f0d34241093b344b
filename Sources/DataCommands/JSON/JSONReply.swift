import Commands
import JSON
import RESP

/// The result for one match. Results are collected first, because a later match may still fail the command.
enum JSONReply {
    case null
    case integer(Int)
    case text([UInt8])
    case texts([[UInt8]])
    case number(JSONNumber)

    /// Writes an array for a `$` path, and the only result for a legacy path.
    static func write(_ results: [JSONReply], for path: JSONPath, to reply: inout ReplyWriter) {
        if !path.isLegacy { reply.array(results.count) }
        for result in results where !reply.isDiscarding { result.write(to: &reply) }
    }

    func write(to reply: inout ReplyWriter) {
        switch self {
        case .null: reply.null()
        case .integer(let value): reply.integer(value)
        case .text(let text): reply.bulk(text)
        case .texts(let texts):
            reply.array(texts.count)
            for text in texts { reply.bulk(text) }
        case .number(.integer(let value)): reply.integer(value)
        case .number(let number):
            let text = number.text
            reply.double(text.span)
        }
    }

    /// The bytes of its strings.
    var byteCount: Int {
        switch self {
        case .null, .integer, .number: 0
        case .text(let text): text.count
        case .texts(let texts): texts.reduce(0) { $0 + $1.count }
        }
    }
}

/// Collects the results of one command within the limit of a reply.
struct JSONResults {
    private(set) var all: [JSONReply] = []
    private var byteCount = 0

    mutating func append(_ result: JSONReply, meter: inout WorkMeter) throws(JSONError) {
        try meter.charge(ExecutionContext.workOfReplyItem)
        byteCount += result.byteCount
        guard byteCount <= JSONLimits.byteCount else { throw .replyTooLarge }
        all.append(result)
    }
}
