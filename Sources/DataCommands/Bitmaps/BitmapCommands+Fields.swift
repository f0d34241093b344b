import Commands
import Keyspace
import RESP

/// `BITFIELD` and `BITFIELD_RO`.
extension BitmapCommands {
    static let bitfield: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let plan = try FieldPlan(request, &context)
        var place = try context.locate(request[1], of: .string, in: keyspace)
        // As in Redis, the string grows even for a step that `OVERFLOW FAIL` leaves out.
        try keyspace.extend(request[1], to: plan.writtenEnd, at: &place, &context)
        reply.array(plan.steps.count)
        for step in plan.steps {
            let old = step.field.number(in: keyspace.stringOrEmpty(at: place))
            guard let new = step.number(after: old) else {
                reply.null()
                continue
            }
            reply.integer(step.action == .set ? old : new)
            guard new != old else { continue }
            let bytes = step.field.bytes(storing: new, in: keyspace.string(at: place))
            let range = step.field.byteRange
            keyspace.overwrite(
                bytes.span.extracting(first: range.count), from: range.lowerBound, of: request[1],
                at: &place, &context)
        }
    }

    /// Answers a request whose steps all leave their fields as they are.
    static let peekBitfield: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let plan = try FieldPlan(request, &context)
        let place = try context.locate(request[1], of: .string, in: keyspace)
        let value = keyspace.stringOrEmpty(at: place)
        guard plan.writtenEnd <= value.count else { return false }
        for step in plan.steps where step.action != .get {
            let old = step.field.number(in: value)
            guard step.number(after: old) == old else { return false }
        }
        plan.answerFields(of: value, into: &reply)
        return true
    }

    static let bitfieldReadOnly: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        let plan = try FieldPlan(request, &context)
        guard plan.writtenEnd == 0 else {
            throw CommandError("ERR BITFIELD_RO only supports the GET subcommand")
        }
        let place = try context.locate(request[1], of: .string, in: keyspace)
        plan.answerFields(of: keyspace.stringOrEmpty(at: place), into: &reply)
    }

    static let weighBitfield: WeighBody = { keyspace, request, context in
        guard let end = try? FieldPlan(request, &context).writtenEnd, end > 0,
            let place = try? context.locate(request[1], of: .string, in: keyspace)
        else { return 0 }
        return keyspace.weight(ofWritingUpTo: end, at: place)
    }
}

/// The checked arguments of `BITFIELD`.
private struct FieldPlan {
    enum Action { case get, set, increment }

    struct Step {
        let action: Action
        let field: BitField
        let operand: Int64
        let overflow: BitField.Overflow

        /// What the field holds after this step; `nil` when the step fails.
        func number(after old: Int64) -> Int64? {
            switch action {
            case .get: old
            case .increment: field.fit(Int128(old) + Int128(operand), overflow)
            case .set:
                // For Redis a negative number is too large for an unsigned field, not too small.
                field.fit(
                    field.isSigned ? Int128(operand) : Int128(UInt64(bitPattern: operand)), overflow
                )
            }
        }
    }

    private(set) var steps: [Step] = []
    /// How many bytes the string needs for the steps that write; 0 when there are none.
    private(set) var writtenEnd = 0

    init(_ request: borrowing Request, _ context: inout ExecutionContext) throws(CommandError) {
        try context.willPass(request.count - 2, of: .set)
        steps.reserveCapacity(request.count / 3)
        var overflow = BitField.Overflow.wrap
        var index = 2
        while index < request.count {
            if request[index].equalsIgnoringCase("overflow"), index + 1 < request.count {
                overflow = try Self.overflow(request[index + 1])
                index += 2
                continue
            }
            let action = try Self.action(request[index])
            let next = index + (action == .get ? 3 : 4)
            guard next <= request.count else { throw .syntax }
            let field = try BitField(type: request[index + 1], offset: request[index + 2])
            let operand = action == .get ? 0 : try request[index + 3].integerArgument()
            if action != .get { writtenEnd = max(writtenEnd, field.byteRange.upperBound) }
            steps.append(Step(action: action, field: field, operand: operand, overflow: overflow))
            index = next
        }
        guard writtenEnd <= StringCommands.stringByteLimit else { throw .stringTooLong }
    }

    func answerFields(of string: Span<UInt8>, into reply: inout ReplyWriter) {
        reply.array(steps.count)
        for step in steps { reply.integer(step.field.number(in: string)) }
    }

    private static func action(_ word: Span<UInt8>) throws(CommandError) -> Action {
        if word.equalsIgnoringCase("get") { return .get }
        if word.equalsIgnoringCase("set") { return .set }
        if word.equalsIgnoringCase("incrby") { return .increment }
        throw .syntax
    }

    private static func overflow(_ word: Span<UInt8>) throws(CommandError) -> BitField.Overflow {
        if word.equalsIgnoringCase("wrap") { return .wrap }
        if word.equalsIgnoringCase("sat") { return .saturate }
        if word.equalsIgnoringCase("fail") { return .fail }
        throw CommandError("ERR Invalid OVERFLOW type specified")
    }
}
