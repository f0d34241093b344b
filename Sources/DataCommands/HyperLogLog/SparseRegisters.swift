import Commands
import Primitives

/// The sparse form of a ``HyperLogLog``: runs of registers that have the same value.
///
///     00nnnnnn             n + 1 registers are 0
///     01nnnnnn nnnnnnnn    the same, for more than 64
///     1vvvvvnn             n + 1 registers are v + 1
enum SparseRegisters {
    /// A longer string becomes dense. Not a parameter, since replicas would learn of its change at different times.
    static let byteLimit = 3000
    private static let highestValue: UInt8 = 32

    struct Run {
        let registers: Range<Int>
        let value: UInt8
        /// Where it is written in the string.
        let bytes: Range<Int>
    }

    /// Calls `body` with each run.
    ///
    /// - Throws: When the runs cover too few registers or too many. `body` sees only registers that exist.
    @inline(__always)
    static func read(_ string: Span<UInt8>, _ body: (Run) -> Void) throws(CommandError) {
        var (offset, index) = (HyperLogLog.headerByteCount, 0)
        while offset < string.count {
            let (start, code) = (offset, string[offset])
            offset += 1
            var count = Int(code & (code < 0x80 ? 63 : 3))
            if code >> 6 == 1 {
                guard offset < string.count else { throw .corruptHyperLogLog }
                count = count << 8 | Int(string[offset])
                offset += 1
            }
            let end = index + count + 1
            guard end <= Register.count else { throw .corruptHyperLogLog }
            body(
                Run(
                    registers: index..<end, value: code < 0x80 ? 0 : code >> 2 & 31 + 1,
                    bytes: start..<offset))
            index = end
        }
        guard index == Register.count else { throw .corruptHyperLogLog }
    }

    /// Raises each of `values` to that of its register in `string`.
    static func merge(_ string: Span<UInt8>, into values: inout [UInt8]) throws(CommandError) {
        var values = values.mutableSpan
        try read(string) { run in
            guard run.value > 0 else { return }
            for index in run.registers { values[index] = max(values[index], run.value) }
        }
    }

    /// The HyperLogLog that `string` becomes with `registers`: a dense one if a sparse one can't hold them.
    ///
    /// - Parameters:
    ///   - string: A sparse HyperLogLog.
    ///   - registers: In the order of their indices; of those with the same index, the highest value first.
    /// - Returns: `nil` when no register is raised.
    /// - Throws: When `string` is corrupt.
    static func raising(_ string: Span<UInt8>, to registers: [Register]) throws(CommandError)
        -> [UInt8]?
    {
        if registers.allSatisfy({ $0.value <= highestValue }) {
            guard let sparse = try splitRuns(of: string, at: registers) else { return nil }
            if sparse.count <= byteLimit { return sparse }
        }
        var values = [UInt8](repeating: 0, count: Register.count)
        for register in registers {
            values[register.index] = max(values[register.index], register.value)
        }
        try merge(string, into: &values)
        return DenseRegisters.string(of: values)
    }

    /// Writes again the runs that change and those right behind them, which may join them; copies the others.
    private static func splitRuns(
        of string: Span<UInt8>, at registers: [Register]
    ) throws(CommandError) -> [UInt8]? {
        var writer = Writer()
        var next = 0
        var previousValue: UInt8 = 0
        var followsChange = false
        try read(string) { run in
            var rest = run.registers
            while next < registers.count, registers[next].index < rest.upperBound {
                let register = registers[next]
                next += 1
                guard register.value > run.value, register.index >= rest.lowerBound else {
                    continue
                }
                writer.copy(string, upTo: run.bytes.lowerBound, lastValue: previousValue)
                writer.append(run.value, count: register.index - rest.lowerBound)
                writer.append(register.value, count: 1)
                rest = register.index + 1..<rest.upperBound
            }
            let isChanged = rest != run.registers
            if isChanged || followsChange {
                writer.append(run.value, count: rest.count)
                writer.sourceOffset = run.bytes.upperBound
            }
            (previousValue, followsChange) = (run.value, isChanged)
        }
        guard !writer.bytes.isEmpty else { return nil }
        writer.copy(string, upTo: string.count, lastValue: previousValue)
        writer.bytes[HyperLogLog.staleMark.offset] |= HyperLogLog.staleMark.bit
        return writer.bytes
    }

    /// Makes a string of new runs and of parts of an old string.
    private struct Writer {
        var bytes: [UInt8] = []
        /// How far the old string has been copied or replaced.
        var sourceOffset = 0
        /// The value of the last run in ``bytes``.
        private var lastValue: UInt8 = 0

        mutating func copy(_ source: Span<UInt8>, upTo end: Int, lastValue: UInt8) {
            guard sourceOffset < end else { return }
            bytes.reserveCapacity(source.count + 16)
            bytes.append(copying: source.extracting(sourceOffset..<end))
            sourceOffset = end
            self.lastValue = lastValue
        }

        /// `count` is at most 4, unless `value` is 0.
        mutating func append(_ value: UInt8, count: Int) {
            guard count > 0 else { return }
            if value == 0 {
                if count > 64 { bytes.append(0x40 | UInt8((count - 1) >> 8)) }
                bytes.append(UInt8(truncatingIfNeeded: count - 1))
            } else if value == lastValue, Int(bytes[bytes.count - 1] & 3) + count <= 3 {
                bytes[bytes.count - 1] += UInt8(count)
            } else {
                bytes.append(0x80 | (value - 1) << 2 | UInt8(count - 1))
            }
            lastValue = value
        }
    }
}
