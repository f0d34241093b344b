import Primitives
import ShardState

extension Verdict {
    /// A request of the attempt, as its client's node knows it.
    package struct Sent {
        package enum Kind {
            case read
            case write
            /// A pub/sub message, which an older release can publish without a log entry.
            case message
        }

        package var number: UInt32
        package var kind: Kind
        /// An index that was committed before the request was sent.
        package var since: LogIndex
        package var isAnswered = false

        package init(number: UInt32, kind: Kind, since: LogIndex, isAnswered: Bool = false) {
            self.number = number
            self.kind = kind
            self.since = since
            self.isAnswered = isAnswered
        }
    }

    package enum Outcome: Equatable {
        case answered
        case deliver([UInt8])
        case resend
        /// The message may or may not have been published.
        case cutOff
        /// Only the former leader's reply can still tell.
        case unknown
    }

    /// Decides each of the attempt's requests, which are in order. Only a suffix is ever resent: a request must not observe a
    /// later one of its connection.
    package func outcomes(of requests: [Sent]) -> [Outcome] {
        var (isSuffix, precedesAnswer) = (true, false)
        func decide(_ request: Sent) -> Outcome {
            if request.isAnswered { return .answered }
            switch (receipts[request.number], request.kind) {
            // A shadow read is newer than the original, so it may be newer than a later read that has been answered.
            case (.reply?, .read) where precedesAnswer: return .unknown
            case (.reply(let reply)?, _): return .deliver(reply)
            case (.executed?, _), (.sentAhead?, _): return .unknown
            case (nil, .message): return .cutOff
            case (nil, .write) where request.since < floor: return .unknown
            case (nil, _), (.dropped?, _): return isSuffix ? .resend : .unknown
            }
        }
        var outcomes: [Outcome] = []
        for request in requests.reversed() {
            let outcome = decide(request)
            if outcome != .resend { isSuffix = false }
            if outcome == .answered { precedesAnswer = true }
            outcomes.append(outcome)
        }
        return outcomes.reversed()
    }
}
