import Commands
import DequeModule
import Primitives

/// The queued commands of a large transaction. `EXEC` joins them a slice at a time, so that no turn of the event loop copies them all.
package struct TransactionSlices: Sendable {
    /// A slice ends with the command that takes it past this size.
    static var sliceByteCount: Int { 1 << 20 }

    package struct Slice: Sendable {
        package let commands: [UInt8]
        /// See ``Transaction/nodeCommands``.
        package let nodeCommands: [(offset: Int, request: [UInt8])]
        /// Of both kinds.
        package let commandCount: Int

        /// Its words of the ``TransactionRequest``, given the replies to ``nodeCommands``.
        package func words(replies: [[UInt8]]) -> [UInt8] {
            if replies.isEmpty { return commands }
            var words: [UInt8] = []
            words.append(commands, with: replies, to: nodeCommands)
            return words
        }
    }

    private var slices = Deque<Slice>()
    private var joined: [UInt8] = []
    package private(set) var byteCount = 0
    package private(set) var commandCount = 0

    var isJoining: Bool { !joined.isEmpty }

    package mutating func add(_ slice: Slice) {
        slices.append(slice)
        byteCount += slice.commands.count
        commandCount += slice.commandCount
    }

    /// Begins the request. Replies and permissions may add to its size, and untouched memory costs nothing.
    mutating func beginJoining(head: [UInt8]) {
        joined.reserveCapacity(head.count + byteCount + byteCount / 2)
        joined += head
    }

    package mutating func next() -> Slice? { slices.popFirst() }

    /// - Returns: The request's size so far.
    package mutating func join(_ words: [UInt8]) -> Int {
        joined += words
        return joined.count
    }

    /// The request, once all slices are joined.
    package var request: [UInt8]? { slices.isEmpty ? joined : nil }
}

extension [UInt8] {
    /// Appends queued commands, and between them the replies that the node has given itself.
    package mutating func append(
        _ commands: [UInt8], with replies: [[UInt8]],
        to nodeCommands: [(offset: Int, request: [UInt8])]
    ) {
        var start = 0
        for (command, reply) in zip(nodeCommands, replies) {
            append(copying: commands.span.extracting(start..<command.offset))
            append(.reply, reply.span)
            start = command.offset
        }
        append(copying: commands.span.extracting(start..<commands.count))
    }
}
