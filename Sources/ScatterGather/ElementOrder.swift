import Commands
import Keyspace
import Primitives
import RESP
import ShardState
import Topology

/// Orders elements by weights that came from other shards. It runs `SORT_RO` on a private keyspace, so that the order and the errors
/// are the command's own.
///
/// A class, because a keyspace can't be copied with its fan-out.
final class ElementOrder {
    private static let list = Array("l".utf8)

    private var keyspace: Keyspace
    private var count = 0

    init(hashSecret: UInt64) { keyspace = Keyspace(hashSecret: hashSecret, isWhole: true) }

    func append(_ element: [UInt8], weight: [UInt8]?) {
        let list = Self.list
        var place = keyspace.locate(list.span, now: 0)
        keyspace.insert(element.span, at: count, ofList: list.span, at: &place)
        count += 1
        guard let weight else { return }
        let key = [UInt8(ascii: "w")] + element
        place = keyspace.locate(key.span, now: 0)
        keyspace.setString(weight.span, of: key.span, at: &place, deadline: Keyspace.noDeadline)
    }

    /// The command's reply with these options, such as `DESC`.
    func reply(to options: [[UInt8]], _ executor: borrowing CommandExecutor) throws(CommandError)
        -> [UInt8]
    {
        let (name, pattern) = (Array("SORT_RO".utf8), ["BY", "w*"].map { Array($0.utf8) })
        var bytes: [UInt8] = []
        var frame = RequestFrame()
        bytes.append(request: [name, Self.list] + pattern + options)
        guard let row = executor.parseKept(bytes.span, into: &frame),
            let body = executor.table.bodies[row].read
        else { preconditionFailure("SORT_RO has no body") }
        var context = ExecutionContext(
            now: 0, featureVersion: FeatureVersion.longCommands, database: SpreadRules.database)
        var writer = ReplyWriter()
        try body(keyspace, Request(bytes: bytes.span, frame: frame), &context, &writer)
        return writer.bytes
    }
}
