import Commands
import Primitives
import RESP

/// How many jobs a write has handed to its client, who may have to push them again.
extension CommandExecutor {
    /// The count for a write that doesn't block, from its reply. A script or a transaction must have removed elements and stored nothing.
    @inline(never)
    package func takenJobCount(
        by row: Int, _ request: borrowing Request, reply: Span<UInt8>, scripts: ScriptEffects
    ) -> Int {
        let command = table.rows[row]
        if command.mayRunScript {
            var takes = scripts.contains(.removedElements)
            if table.isTransaction(row) {
                guard memoryError(row, request) == nil else { return 0 }
                takes = takes || containsQueued(in: request) { row, _ in table.rows[row].takesJobs }
            }
            return takes && !scripts.contains(.stored) ? Self.stringCount(in: reply) : 0
        }
        guard command.takesJobs, !command.isBlocking, !reply.isEmpty else { return 0 }
        if reply[0] == UInt8(ascii: ":") { return Self.header(of: reply, at: 0).number }
        let count = Self.stringCount(in: reply)
        if command.isOfStreams || command.needsMemory { return min(count, 1) }
        // A pop of several keys names the one that it has chosen, and RESP2 sends scores as strings.
        let elementCount = command.keys.isFirstArgument ? count : max(0, count - 1)
        return table.commands[row].categories.contains(.sortedSet) && !Self.hasDouble(reply)
            ? elementCount / 2 : elementCount
    }

    private static func stringCount(in reply: Span<UInt8>) -> Int { count("$", in: reply) }

    private static func hasDouble(_ reply: Span<UInt8>) -> Bool { count(",", in: reply) > 0 }

    /// How many values of a RESP type a reply has, at any depth.
    private static func count(_ type: Unicode.Scalar, in reply: Span<UInt8>) -> Int {
        var (offset, count) = (0, 0)
        while offset < reply.count {
            let (first, (number, end)) = (reply[offset], header(of: reply, at: offset))
            let hasBody = "$=!".utf8.contains(first) && number >= 0
            if first == UInt8(ascii: type), hasBody || type != "$" { count += 1 }
            offset = hasBody ? end + min(number, reply.count) + 2 : end
        }
        return count
    }

    /// The number in the line at `offset`, or 0, and where the next line begins.
    private static func header(of reply: Span<UInt8>, at offset: Int) -> (number: Int, end: Int) {
        var end = offset + 1
        while end < reply.count, reply[end] != UInt8(ascii: "\r") { end += 1 }
        return (Int(reply.extracting(offset + 1..<end).decimalInteger() ?? 0), end + 2)
    }
}
