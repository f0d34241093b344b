import Commands
import JSON
import Keyspace
import Primitives
import RESP

/// The commands that create documents, and that replace or remove whole values.
extension JSONCommands {
    private enum Condition {
        case none, isAbsent, isPresent

        func allows(_ targets: JSONDocument.Targets) -> Bool {
            self != (targets.existing.isEmpty ? .isPresent : .isAbsent)
        }
    }

    private static let notAtRoot = CommandError("ERR new objects must be created at the root")
    private static let noElement = CommandError("ERR index out of bounds")

    // MARK: Hot path

    static let set: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let condition = request.count == 4 ? .none : try setCondition(request)
        guard JSONPath.isRoot(request[2]) else {
            return try setPath(condition, &keyspace, request, &context, &reply)
        }
        try context.willDo(commonWork: request[3].count &* JSONScanner.workPerByte)
        if request[3].count >= JSONPrecheck.minimumByteCount {
            try JSONPrecheck.check(document: request[3], context)
        }
        let rewritten: [UInt8]?
        do throws(JSONError) {
            rewritten = try JSONScanner.scan(request[3]).rewritten
        } catch {
            throw CommandError(error)
        }
        var place = try context.locate(request[1], of: .json, in: keyspace)
        guard condition != (place.isPresent ? .isAbsent : .isPresent) else { return reply.null() }
        if let rewritten {
            keyspace.setDocument(rewritten.span, of: request[1], at: &place)
        } else {
            keyspace.setDocument(request[3], of: request[1], at: &place)
        }
        reply.ok()
    }

    // MARK: Paths

    private static func setCondition(_ request: borrowing Request) throws(CommandError) -> Condition
    {
        var (condition, index) = (Condition.none, 4)
        while index < request.count {
            let word = request[index]
            index += 1
            if condition == .none, word.equalsIgnoringCase("nx") || word.equalsIgnoringCase("xx") {
                condition = word.equalsIgnoringCase("nx") ? .isAbsent : .isPresent
                continue
            }
            // FPHA chooses a binary encoding for arrays of numbers. Text keeps their full precision.
            guard word.equalsIgnoringCase("fpha"), index < request.count,
                ["fp16", "bf16", "fp32", "fp64"].contains(where: {
                    request[index].equalsIgnoringCase(text: $0)
                })
            else { throw .syntax }
            index += 1
        }
        return condition
    }

    @inline(never)
    private static func setPath(
        _ condition: Condition, _ keyspace: inout Keyspace, _ request: borrowing Request,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var call = try JSONCall(request, &context)
        let path = try call.path(at: 2, of: request, &context)
        try JSONPrecheck.check(valuesAt: 3..<4, of: request, in: keyspace, &context) {
            document, path throws(JSONError) in
            let targets = try document.targets(of: path)
            return condition.allows(targets) ? try document.depth(of: targets) : 0
        }
        let value = try call.value(request[3], &context)
        var place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else {
            guard condition == .isPresent else { throw notAtRoot }
            return reply.null()
        }
        var splices = try call.open(at: place, in: keyspace, &context) {
            document throws(JSONError) in
            let targets = try document.targets(of: path)
            return condition.allows(targets) ? try document.set(value, at: targets) : JSONSplices()
        }
        if splices.isEmpty, condition == .none, namesElement(request[2]) { throw noElement }
        try call.commit(&splices, of: request, at: &place, in: &keyspace, &context)
        if splices.isEmpty { reply.null() } else { reply.ok() }
    }

    /// Whether a valid path names a single element of an array. Unlike a member, a missing one can't be added.
    private static func namesElement(_ path: Span<UInt8>) -> Bool {
        guard !JSONPath.maySelectSeveral(path) else { return false }
        let ending = [UInt8](copying: path).filter { $0 > UInt8(ascii: " ") }.suffix(2)
        return ending.last == UInt8(ascii: "]")
            && ending.contains { UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }
    }

    /// Builds all new documents before it stores the first. Changes of one key apply in the request's order.
    static let mset: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count % 3 == 1 else { throw .wrongArgumentCount("json.mset") }
        var call = try JSONCall(request, &context)
        try call.precheck(pathsAt: stride(from: 2, to: request.count, by: 3), of: request, &context)
        try JSONPrecheck.check(triplesOf: request, &context)
        // The sort is stable.
        let order = stride(from: 1, to: request.count, by: 3).sorted {
            request[$0].order(to: request[$1]) < 0
        }
        // An empty text stands for a missing key.
        var staged: [(keyIndex: Int, text: [UInt8])] = []
        for index in order {
            let path = try call.path(at: index + 1, of: request, &context)
            let isLarge =
                request[index + 2].count >= JSONPrecheck.minimumByteCount
                && context.featureVersion >= FeatureVersion.pathFilters
            let small = isLarge ? nil : try call.value(request[index + 2], &context)
            if staged.last.map({ request[$0.keyIndex].equals(request[index]) }) != true {
                let place = try context.locate(request[index], of: .json, in: keyspace)
                var former: [UInt8] = []
                if place.isPresent, !path.isRoot {
                    try call.admit(byteCount: keyspace.bytes(at: place).count, &context)
                    former.append(copying: keyspace.bytes(at: place))
                }
                staged.append((index, former))
            }
            let text = staged[staged.count - 1].text
            if isLarge, !text.isEmpty {
                try JSONPrecheck.check(
                    request[index + 2], at: path, in: text.span, of: call, &context)
            }
            let value = if let small { small } else { try call.value(request[index + 2], &context) }
            guard !path.isRoot else {
                staged[staged.count - 1].text = value.text
                continue
            }
            guard !text.isEmpty else { throw notAtRoot }
            var splices = try call.open(text.span, &context) { document throws(JSONError) in
                let splices = try document.set(value, at: document.targets(of: path))
                guard !splices.isEmpty else { throw .noMatch(at: index + 1, of: request) }
                return splices
            }
            let brought = request[index + 1].count + request[index + 2].count
            let byteCount = try call.resolve(
                &splices, byteCount: text.count, broughtByteCount: brought, &context)
            try call.run(&context) { meter throws(JSONError) in try meter.charge(byteCount) }
            staged[staged.count - 1].text = splices.apply(to: text.span)
        }
        for (index, text) in staged {
            var place = keyspace.locate(request[index], slot: context.slot, now: context.now)
            keyspace.setDocument(text.span, of: request[index], at: &place)
        }
        reply.ok()
    }

    static let merge: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var call = try JSONCall(request, &context)
        let path = try call.path(at: 2, of: request, &context)
        try JSONPrecheck.check(valuesAt: 3..<4, of: request, in: keyspace, &context) {
            document, path throws(JSONError) in try document.depth(of: document.targets(of: path))
        }
        let patch = try call.value(request[3], &context)
        var place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else {
            guard path.isRoot else { throw notAtRoot }
            var text: [UInt8] = []
            try call.run(&context) { meter throws(JSONError) in
                try MergePatch.apply(patch.text.span, to: Span(), into: &text, meter: &meter)
            }
            keyspace.setDocument(text.span, of: request[1], at: &place)
            return reply.ok()
        }
        var splices = try call.open(at: place, in: keyspace, &context) {
            document throws(JSONError) in try document.merge(patch, at: document.targets(of: path))
        }
        if splices.isEmpty, namesElement(request[2]) { throw noElement }
        try call.commit(&splices, of: request, at: &place, in: &keyspace, &context)
        if splices.isEmpty { reply.null() } else { reply.ok() }
    }

    /// `JSON.DEL` and `JSON.FORGET`. Removing the root, or its last child, removes the key.
    static let delete: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 3 else { throw .syntax }
        var call = try JSONCall(request, &context)
        let path = try call.path(at: 2, of: request, &context)
        var place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else { return reply.integer(0) }
        guard !path.isRoot else {
            keyspace.remove(&place)
            return reply.integer(1)
        }
        var (splices, count) = try call.open(at: place, in: keyspace, &context) {
            document throws(JSONError) in try document.remove(document.select(path))
        }
        guard count > 0 else { return reply.integer(0) }
        let byteCount = try call.resolve(
            &splices, byteCount: keyspace.bytes(at: place).count, broughtByteCount: 0, &context)
        if byteCount == "{}".utf8.count {
            keyspace.remove(&place)
        } else {
            keyspace.apply(splices, at: &place)
        }
        reply.integer(count)
    }

    static let clear: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 3 else { throw .syntax }
        var call = try JSONCall(request, &context)
        let path = try call.path(at: 2, of: request, &context)
        var place = try context.locate(request[1], of: .json, in: keyspace)
        guard place.isPresent else { throw .noDocument }
        var (splices, count) = try call.open(at: place, in: keyspace, &context) {
            document throws(JSONError) in try document.clear(document.select(path))
        }
        try call.commit(&splices, of: request, at: &place, in: &keyspace, &context)
        reply.integer(count)
    }
}
