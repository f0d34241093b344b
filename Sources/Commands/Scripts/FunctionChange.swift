import Lua
import RESP

/// A change of functions that has been made.
///
/// Clients of Redis Cluster send one to each node, and here the first node makes it for all. So that the others don't answer
/// "already exists" or "not found", each of them gives the first one's reply once, for some seconds. That decides on nothing but
/// a reply: it is in no snapshot.
struct FunctionChange: Sendable {
    private static let repeatMilliseconds: Int64 = 10_000

    private let words: [ScriptID]
    private let time: Int64
    /// Those that were asked for it. Empty for a client that knows one server.
    private var nodes: [[UInt8]]
    /// The reply to `FUNCTION LOAD`.
    var loadedName: String?

    /// The request's last word names the node that was asked, or is empty.
    init(_ request: borrowing Request, now: Int64) {
        var words: [ScriptID] = []
        for index in 1..<request.count - 1 { words.append(ScriptID(of: request[index])) }
        self.words = words
        time = now
        let node = request.copy(request.count - 1)
        nodes = node.isEmpty ? [] : [node]
    }

    /// This change with one more node, if `other` is the same one and has come through that.
    func repeated(by other: FunctionChange) -> FunctionChange? {
        guard let node = other.nodes.first, !nodes.isEmpty, !nodes.contains(node),
            other.words == words, other.time - time <= Self.repeatMilliseconds
        else { return nil }
        var change = self
        change.nodes.append(node)
        return change
    }
}
