import Primitives

/// One event loop's ``ExecutionCounts``. Loops reset theirs one after another, so a node's sum could mix two runs.
package struct CounterSample: Sendable {
    package let loop: UInt16
    /// Changes whenever the counts restart from 0. `nil` below feature version 15, where one sample covers a whole node.
    package let run: UInt64?
    package private(set) var counts: ExecutionCounts

    package init(loop: Int, run: UInt64?, counts: ExecutionCounts) {
        self.loop = UInt16(loop)
        self.run = run
        self.counts = counts
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        loop = try reader.read(UInt16.self, "loop")
        run = try reader.read(UInt64.self, "run")
        var body = ByteReader(try reader.readSized("counts"))
        counts = try ExecutionCounts(reading: &body)
        counts.expiredFields = try reader.readQuantity("expired fields")
    }

    package func encode(into bytes: inout [UInt8]) {
        var body: [UInt8] = []
        counts.encode(into: &body)
        bytes.append(littleEndian: loop)
        bytes.append(littleEndian: run ?? 0)
        bytes.append(sized: body)
        bytes.append(littleEndian: UInt64(clamping: counts.expiredFields))
    }
}
