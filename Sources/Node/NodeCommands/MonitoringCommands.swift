import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// `SLOWLOG`, `LATENCY` and `MEMORY`. ``QueryReplies`` writes their replies.
enum MonitoringCommands {
    static func slowlog(_ request: borrowing Request, limit: Int, isClusterWide: Bool)
        throws(CommandError) -> NodeQuery
    {
        switch request.text(1).uppercased() {
        case "LEN": return .slowLogCount
        case "RESET": return .resetSlowLog
        case "GET":
            guard request.count <= 3 else {
                throw UnknownCommand.subcommandSyntaxError(for: request, container: "slowlog")
            }
            guard let count = request.count == 3 ? request.integer(2) : 10, count >= -1 else {
                throw CommandError("ERR count should be greater than or equal to -1")
            }
            return .slowLog(
                count: min(count < 0 ? .max : Int(count), limit), isClusterWide: isClusterWide)
        default: throw UnknownCommand.subcommandError(for: request, container: "slowlog")
        }
    }

    static func latency(_ request: borrowing Request, isClusterWide: Bool, now: Moment)
        throws(CommandError) -> NodeQuery
    {
        var words: [String] = []
        for position in 2..<max(2, request.count) { words.append(request.text(position)) }
        let seconds = now.wallMilliseconds / 1000
        switch request.text(1).uppercased() {
        case "LATEST": return .latency(.latest)
        case "HISTORY": return .latency(.history(words[0]))
        case "GRAPH": return .latency(.graph(words[0], seconds: seconds))
        case "DOCTOR": return .latency(.doctor(seconds: seconds))
        case "RESET": return .resetLatency(words)
        case "HISTOGRAM": return .histograms(words, isClusterWide: isClusterWide)
        default: throw UnknownCommand.subcommandError(for: request, container: "latency")
        }
    }

    static func memory(
        _ request: borrowing Request, from index: SessionIndex, _ services: inout LoopServices
    ) -> ServerAction {
        switch request.text(1).uppercased() {
        case "STATS": return .query(.memoryStatistics)
        case "DOCTOR": return .query(.memoryFindings)
        default:
            // What the client has deleted before is to be given back too.
            guard services.connections[index].hasNoPendingReplies else {
                return .done(.wait(.replies))
            }
            services.outbox.releaseFreeMemory()
            return .done(services.acknowledge(Requester(index)))
        }
    }
}
