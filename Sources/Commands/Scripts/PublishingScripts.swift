import RESP

/// Tells, before a script runs, whether it may call `PUBLISH`, `SPUBLISH` or `PUBSUB`. It misses a script that computes the name.
package enum PublishingScripts {
    /// Whether the request has such a name in its script's text, or as an argument, as Redisson passes it.
    package static func isNamed(in request: borrowing Request, _ form: ScriptCommand.Form) -> Bool {
        for position in 3..<max(3, request.count) where (6...8).contains(request[position].count) {
            if isNamed(in: request[position]) { return true }
        }
        guard form == .text else { return false }
        return isNamed(in: request[1])
    }

    static func isNamed(in text: Span<UInt8>) -> Bool {
        for index in 0..<max(0, text.count - 5) where text[index] | 0x20 == UInt8(ascii: "p") {
            guard text[index + 2] | 0x20 == UInt8(ascii: "b") else { continue }
            let rest = text.extracting(index...)
            if rest.extracting(first: 7).equalsIgnoringCase(text: "publish") { return true }
            if rest.extracting(first: 6).equalsIgnoringCase(text: "pubsub") { return true }
        }
        return false
    }
}
