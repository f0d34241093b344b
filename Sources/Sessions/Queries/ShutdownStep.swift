import Commands
import RESP

/// The queries of a `SHUTDOWN`. Each begins when all event loops have finished the one before.
package enum ShutdownStep: Sendable {
    /// Pause the writes of this node's clients, so that the RDB file has all that were acknowledged.
    case pauseWrites(isForced: Bool)
    case save(isForced: Bool)
    /// The save has failed, so the node keeps running.
    case resumeWrites
    case stop

    /// The first step of a request.
    package init(parsing request: borrowing Request, hasRDBFile: Bool) throws(CommandError) {
        var options: [String] = []
        for index in 1..<request.count {
            let option = String(decoding: request.copy(index), as: UTF8.self).lowercased()
            guard ["save", "nosave", "now", "force", "abort"].contains(option) else {
                throw .syntax
            }
            options.append(option)
        }
        if options.contains("abort") {
            throw options.allSatisfy { $0 == "abort" }
                ? CommandError("ERR No shutdown in progress.") : .syntax
        }
        guard !options.contains("save") || !options.contains("nosave") else { throw .syntax }
        self =
            hasRDBFile && options.contains("save")
            ? .pauseWrites(isForced: options.contains("force")) : .stop
    }

    /// Returns `nil` after the last step.
    package func next(hasFailed: Bool) -> Self? {
        switch self {
        case .pauseWrites(let isForced): .save(isForced: isForced)
        case .save(let isForced): hasFailed && !isForced ? .resumeWrites : .stop
        case .resumeWrites, .stop: nil
        }
    }
}
