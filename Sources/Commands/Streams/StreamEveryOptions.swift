import Keyspace
import RESP

/// The arguments of `STREAM.EVERY` behind the key.
package struct StreamEveryOptions {
    /// `nil`: the entries are to come no more.
    package let recurrence: StreamRecurrence?
    /// Where the names of the fields are, each with its value behind it.
    package let fieldIndices: StrideTo<Int>

    private static let nameByteLimit = 1024

    package init(parsing request: borrowing Request) throws(CommandError) {
        guard 1...Self.nameByteLimit ~= request[2].count else {
            throw CommandError("ERR the name must have 1 to \(Self.nameByteLimit) bytes")
        }
        let period = try request[3].duration("the period", from: 0)
        var (index, offset): (Int, Int64) = (4, 0)
        if index + 1 < request.count, request[index].equalsIgnoringCase("offset") {
            offset = try request[index + 1].duration("OFFSET", from: 0)
            index += 2
        }
        fieldIndices = stride(from: index + 1, to: request.count, by: 2)
        if index < request.count {
            guard request[index].is("*") else { throw .syntax }
            let count = request.count - index - 1
            guard count > 0, count % 2 == 0 else { throw .wrongArgumentCount("stream.every") }
        } else if period > 0 {
            throw .wrongArgumentCount("stream.every")
        }
        recurrence =
            period == 0
            ? nil : StreamRecurrence(name: request.copy(2), period: period, offset: offset)
    }

    /// Whether the entry that comes next under the same name is the one that is asked for.
    package func isSame(
        as known: StreamID, in stream: borrowing Stream, _ request: borrowing Request
    ) -> Bool {
        guard let recurrence, stream.recurrence(of: known) == recurrence else { return false }
        var isSame = false
        stream.forEachScheduled(in: known...known) { _, entry in
            var index = fieldIndices.first { _ in true } ?? request.count
            isSame = index + entry.fieldCount * 2 == request.count
            entry.forEachField { name, value in
                isSame = isSame && request[index].equals(name) && request[index + 1].equals(value)
                index += 2
            }
            return false
        }
        return isSame
    }
}
