import Keyspace
import RESP

/// Finds the key of `STORE destination`, in the commands that have it among their options. Routing, `COMMAND GETKEYS`
/// and the commands' bodies all ask here, so they agree.
package enum DestinationOption: String, Sendable {
    case sort
    case georadius
    case georadiusbymember

    /// The index at which the command's options begin.
    package var firstOption: Int {
        switch self {
        case .sort: 2
        case .georadius: 6
        case .georadiusbymember: 5
        }
    }

    /// The index of the destination, or of the last of several; `start` words come before the command.
    func index(in request: borrowing Request, after start: Int = 0) -> Int? {
        var found: Int?
        var index = start + firstOption
        while index + 1 < request.count {
            let word = request[index]
            if word.equalsIgnoringCase("store")
                || self != .sort && word.equalsIgnoringCase("storedist")
            {
                found = index + 1
                index += 2
            } else {
                index += 1 + valueCount(after: word)
            }
        }
        return found
    }

    /// The values of other options are skipped: a pattern may be the word `store`.
    func valueCount(after word: Span<UInt8>) -> Int {
        guard self == .sort else { return 0 }
        if word.equalsIgnoringCase("limit") { return 2 }
        return word.equalsIgnoringCase("by") || word.equalsIgnoringCase("get") ? 1 : 0
    }

    /// A write that is also given the index of its destination.
    package typealias StoreBody =
        @Sendable (
            inout Keyspace, borrowing Request, Int, inout ExecutionContext, inout ReplyWriter
        )
        throws(CommandError) -> Void

    /// The body of a command that is a read unless the request has a destination.
    package func body(
        read: @escaping ReadBody, store: @escaping StoreBody, weigh: @escaping WeighBody
    ) -> Command.Body {
        .write(
            { keyspace, request, context, reply throws(CommandError) in
                if let destination = index(in: request) {
                    try store(&keyspace, request, destination, &context, &reply)
                } else if !reply.isDiscarding {
                    // Other replicas don't do it, unless a script does.
                    defer { if !context.isInScript { context.report.commonWork = 0 } }
                    try read(keyspace, request, &context, &reply)
                }
            },
            peek: { keyspace, request, context, reply throws(CommandError) in
                guard index(in: request) == nil else { return false }
                try read(keyspace, request, &context, &reply)
                return true
            },
            weigh: { keyspace, request, context in
                index(in: request) == nil ? 0 : weigh(keyspace, request, &context)
            })
    }
}
