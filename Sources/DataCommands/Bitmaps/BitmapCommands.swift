import Commands
import Keyspace
import Primitives
import RESP

/// The commands on the bits of strings.
enum BitmapCommands {
    // MARK: One bit

    static let getbit: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let offset = try request[2].bitOffset()
        let place = try context.locate(request[1], of: .string, in: keyspace)
        reply.integer(keyspace.stringOrEmpty(at: place).bit(at: offset) ? 1 : 0)
    }

    static let setbit: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let (offset, bit) = try offsetAndBit(of: request)
        var place = try context.locate(request[1], of: .string, in: keyspace)
        let index = offset >> 3
        try keyspace.extend(request[1], to: index + 1, at: &place, &context)
        let old = keyspace.string(at: place).bit(at: offset)
        if old != bit {
            let byte: InlineArray = [keyspace.string(at: place)[index] ^ (0x80 >> (offset & 7))]
            keyspace.overwrite(byte.span, from: index, of: request[1], at: &place, &context)
        }
        reply.integer(old ? 1 : 0)
    }

    static let peekSetbit: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let (offset, bit) = try offsetAndBit(of: request)
        let place = try context.locate(request[1], of: .string, in: keyspace)
        let value = keyspace.stringOrEmpty(at: place)
        guard offset >> 3 < value.count, value.bit(at: offset) == bit else { return false }
        reply.integer(bit ? 1 : 0)
        return true
    }

    static let weighSetbit: WeighBody = { keyspace, request, context in
        guard let offset = try? offsetAndBit(of: request).offset,
            let place = try? context.locate(request[1], of: .string, in: keyspace)
        else { return 0 }
        return keyspace.weight(ofWritingUpTo: offset >> 3 + 1, at: place)
    }

    private static func offsetAndBit(
        of request: borrowing Request
    ) throws(CommandError) -> (offset: Int, bit: Bool) {
        let offset = try request[2].bitOffset()
        guard let bit = request[3].decimalInteger(), 0...1 ~= bit else {
            throw CommandError("ERR bit is not an integer or out of range")
        }
        return (offset, bit == 1)
    }

    // MARK: Ranges

    static let bitcount: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .string, in: keyspace)
        guard place.isPresent else { return reply.integer(0) }
        guard request.count != 3, request.count <= 5 else { throw .syntax }
        let start = request.count > 2 ? try request[2].integerArgument() : 0
        let end = request.count > 2 ? try request[3].integerArgument() : -1
        if start < 0, start > end { return reply.integer(0) }
        let value = keyspace.string(at: place)
        let bits = bits(from: start, through: end, unit: try unit(at: 4, of: request), of: value)
        try context.willDo(commonWork: bits.count / 8)
        reply.integer(value.countOnes(in: bits))
    }

    static let bitpos: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let bit = try request[2].integerArgument()
        guard 0...1 ~= bit else { throw CommandError("ERR The bit argument must be 1 or 0.") }
        let place = try context.locate(request[1], of: .string, in: keyspace)
        guard place.isPresent else { return reply.integer(bit == 1 ? -1 : 0) }
        guard request.count <= 6 else { throw .syntax }
        let start = request.count > 3 ? try request[3].integerArgument() : 0
        let unit = try unit(at: 5, of: request)
        let end = request.count > 4 ? try request[4].integerArgument() : nil
        let value = keyspace.string(at: place)
        let bits = bits(from: start, through: end ?? -1, unit: unit, of: value)
        // A search that is cut short finds nothing, and is suspended below.
        let searched =
            bits.count / 8 > context.inlineWork ? bits.prefix(context.inlineWork * 8) : bits
        let found = value.firstOffset(of: bit == 1, in: searched)
        try context.willDo(commonWork: ((found ?? bits.upperBound) - bits.lowerBound) / 8)
        // A range without an end goes on into the zeros behind the string.
        reply.integer(found ?? (bit == 0 && end == nil && !bits.isEmpty ? bits.upperBound : -1))
    }

    /// How many bits an index of the request stands for.
    private static func unit(at index: Int, of request: borrowing Request) throws(CommandError)
        -> Int
    {
        if index >= request.count || request[index].equalsIgnoringCase("byte") { return 8 }
        guard request[index].equalsIgnoringCase("bit") else { throw .syntax }
        return 1
    }

    /// The bits of `value` between two indices, which count from its end when negative.
    private static func bits(
        from start: Int64, through end: Int64, unit: Int, of value: Span<UInt8>
    ) -> Range<Int> {
        let count = value.count * 8 / unit
        let first = max(0, Int(start) + (start < 0 ? count : 0))
        let last = min(count - 1, max(0, Int(end) + (end < 0 ? count : 0)))
        return first <= last ? first * unit..<(last + 1) * unit : 0..<0
    }
}

extension Span<UInt8> {
    /// An argument as the offset of a bit that a string may have; the argument counts in steps of `unit` bits.
    func bitOffset(unit: Int = 1) throws(CommandError) -> Int {
        let last = (StringCommands.stringByteLimit * 8 - 1) / unit
        guard let number = decimalInteger(), 0...Int64(last) ~= number else {
            throw CommandError("ERR bit offset is not an integer or out of range")
        }
        return Int(number) * unit
    }
}
