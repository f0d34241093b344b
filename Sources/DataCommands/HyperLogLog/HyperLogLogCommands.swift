import Commands
import Keyspace
import RESP

/// The commands that estimate how many different elements there are.
enum HyperLogLogCommands {
    /// The most work for the keys of one request below ``FeatureVersion/longCommands``: that of about 10,000 full HyperLogLogs.
    private static let unionWorkLimit = 256 << 20
    /// From so many elements on, a table of all registers is faster than sorting.
    private static let sortedElementLimit = 512

    // MARK: PFADD

    static let pfadd: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .string, in: keyspace)
        switch try change(by: request, at: place, keyspace, &context) {
        case nil: return reply.integer(0)
        case .string(let string)?:
            try store(string, of: request[1], at: &place, &keyspace, &context)
        case .denseRegisters(let registers)?:
            // Backwards, so that a register's highest value is written last.
            for register in registers.reversed() {
                let (offset, bytes) = DenseRegisters.patch(
                    for: register, of: keyspace.string(at: place))
                keyspace.overwrite(bytes.span, from: offset, of: request[1], at: &place, &context)
            }
            let (offset, bit) = HyperLogLog.staleMark
            let mark: InlineArray = [keyspace.string(at: place)[offset] | bit]
            keyspace.overwrite(mark.span, from: offset, of: request[1], at: &place, &context)
        }
        reply.integer(1)
    }

    /// Most elements change nothing in a HyperLogLog that has seen many.
    static let peekPfadd: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .string, in: keyspace)
        guard place.isPresent, try change(by: request, at: place, keyspace, &context) == nil else {
            return false
        }
        reply.integer(0)
        return true
    }

    private enum Change {
        case string([UInt8])
        case denseRegisters([Register])
    }

    private static func change(
        by request: borrowing Request, at place: borrowing Place, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Change? {
        try context.willPass(request.count - 2, of: .set)
        var registers = registers(of: request)
        guard place.isPresent else { return .string(try string(of: registers)) }
        let string = keyspace.string(at: place)
        switch try HyperLogLog.form(of: string) {
        case .sparse:
            try context.willDo(commonWork: HyperLogLog.work(toRead: string, .sparse))
            return try SparseRegisters.raising(string, to: registers).map(Change.string)
        case .dense:
            registers.removeAll { $0.value <= DenseRegisters.value(at: $0.index, of: string) }
            return registers.isEmpty ? nil : .denseRegisters(registers)
        }
    }

    /// The registers of a request's elements, in the order that ``SparseRegisters/raising(_:to:)`` needs.
    private static func registers(of request: borrowing Request) -> [Register] {
        let elements = 2..<request.count
        if elements.count < sortedElementLimit {
            var registers = elements.map { Register(element: request[$0]) }
            registers.sort { ($0.index, $1.value) < ($1.index, $0.value) }
            return registers
        }
        var values = [UInt8](repeating: 0, count: Register.count)
        for index in elements {
            let register = Register(element: request[index])
            values[register.index] = max(values[register.index], register.value)
        }
        return Register.list(values)
    }

    // MARK: PFCOUNT and PFMERGE

    static let pfcount: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        var histogram = RegisterHistogram()
        guard request.count == 2 else {
            let values = try union(of: request, keyspace, &context).values
            for index in values.indices { histogram.add(values[index], at: index) }
            return reply.integer(try histogram.estimate())
        }
        let place = try context.locate(request[1], of: .string, in: keyspace)
        guard place.isPresent else { return reply.integer(0) }
        let string = keyspace.string(at: place)
        let form = try HyperLogLog.form(of: string)
        try context.willDo(commonWork: HyperLogLog.work(toRead: string, form))
        switch form {
        case .dense: DenseRegisters.read(string) { histogram.add($1, at: $0) }
        case .sparse:
            try SparseRegisters.read(string) {
                histogram.add($0.value, at: $0.registers.lowerBound, count: $0.registers.count)
            }
        }
        reply.integer(try histogram.estimate())
    }

    static let pfmerge: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let (values, hasDense) = try union(of: request, keyspace, &context)
        let string =
            hasDense ? DenseRegisters.string(of: values) : try string(of: Register.list(values))
        var place = keyspace.locate(request[1], slot: context.slot, now: context.now)
        try store(string, of: request[1], at: &place, &keyspace, &context)
        reply.ok()
    }

    static let weighPfmerge: WeighBody = { _, _, _ in DenseRegisters.byteCount }

    /// The highest value of each register in the request's keys, and whether one of the keys is dense.
    private static func union(
        of request: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> (values: [UInt8], hasDense: Bool) {
        try context.willPass(request.count - 1, of: .set)
        var values = [UInt8](repeating: 0, count: Register.count)
        var (work, hasDense) = (2 * Register.count, false)
        defer { if !context.report.isSuspended { context.report.add(commonWork: work) } }
        for index in 1..<request.count {
            let place = try context.locate(request[index], of: .string, in: keyspace)
            guard place.isPresent else { continue }
            let string = keyspace.string(at: place)
            let form = try HyperLogLog.form(of: string)
            switch form {
            case .dense: DenseRegisters.merge(string, into: &values)
            case .sparse: try SparseRegisters.merge(string, into: &values)
            }
            hasDense = hasDense || form == .dense
            work += HyperLogLog.work(toRead: string, form)
            try context.willWork(work)
            guard work <= unionWorkLimit || !context.hasElementLimits else {
                throw CommandError(
                    "ERR too many HyperLogLogs to be merged while all other clients wait; "
                        + "the most is about 10000 full ones. Nothing was done")
            }
        }
        return (values, hasDense)
    }

    // MARK: Storing

    /// A new HyperLogLog, sparse if possible.
    private static func string(of registers: [Register]) throws(CommandError) -> [UInt8] {
        let empty = HyperLogLog.empty
        return try SparseRegisters.raising(empty.span, to: registers) ?? empty
    }

    /// Replaces the value of `key`, which keeps its deadline.
    private static func store(
        _ string: [UInt8], of key: Span<UInt8>, at place: inout Place, _ keyspace: inout Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        try context.willMake(max(0, string.count - keyspace.stringOrEmpty(at: place).count))
        let deadline = place.isPresent ? place.deadline : Keyspace.noDeadline
        keyspace.setString(string.span, of: key, at: &place, deadline: deadline)
    }
}
