import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The rounds of a read-only `SORT` whose patterns may name keys of several shards (docs/internals/spread.md). The client's node runs them.
///
/// The key's shard gets the first try, which is atomic. If it refuses, this lists the elements, fetches their weights, orders them, and
/// fetches the values of the chosen ones. Like `MGET`, that reads each key at its own moment.
package struct ScatteredSort {
    private enum Phase {
        case trying
        case listing
        case weighing
        case fetching
    }

    /// Bounds the turn in which the elements are ordered.
    private static let elementLimit = 100_000
    /// A page of look-ups begins small, because its values may be large.
    private static let pageLookupCounts = 16...4096
    private static let pageByteCount = 4 << 20

    private let request: [UInt8]
    private let sort: PatternSort
    private let version: RESPVersion
    private var phase = Phase.trying
    private var elements: [[UInt8]] = []
    /// What the phase has fetched: for each element, one value for each of its ``sources``.
    private var values: [[UInt8]?] = []
    /// The positions in ``values`` that the present round fills.
    private var awaited: [Int] = []
    private var byteCount = 0
    private var pageLookupCount = Self.pageLookupCounts.lowerBound
    /// The spread keys that were looked up, and the rule of the first one.
    private var cost: (rule: String?, keyCount: Int) = (nil, 0)

    package init(_ request: borrowing Request, _ sort: PatternSort, version: RESPVersion) {
        (self.request, self.sort, self.version) = ([UInt8](copying: request.bytes), sort, version)
    }

    package func firstRound(by rules: SpreadRules) -> ScatterPlan {
        var round = ScatterPlan([], .same)
        round.add(encoded: request, at: Self.location(of: sort.key, by: rules))
        return round.reusingCarrier()
    }

    mutating func step(after replies: SubrequestReplies, _ services: inout LoopServices)
        -> RoundStep
    {
        do throws(CommandError) {
            switch phase {
            case .trying:
                guard replies.errors.contains(where: Self.isRefusal) else {
                    return .answer(.same, replies)
                }
                return list(by: services.cluster.spreadRules)
            case .listing: try receive(elements: replies)
            case .weighing, .fetching:
                try receive(values: replies, limit: services.settings.replyByteCount)
            }
            return try proceed(&services)
        } catch {
            return .fail(error.text)
        }
    }

    private var sources: [PatternSort.Source] {
        phase == .weighing ? [sort.weight] : sort.outputs.isEmpty ? [.element] : sort.outputs
    }

    /// Without a pattern for the weights, the key's shard can order the elements and apply `LIMIT`.
    private mutating func list(by rules: SpreadRules) -> RoundStep {
        phase = .listing
        let options =
            switch sort.weight {
            case .element: sort.order
            case .nothing: Self.words("BY nosort") + sort.order
            case .lookup: Self.words("BY nosort")
            }
        // The client's own `LIMIT` overrides this one.
        let bound = Self.words("LIMIT 0 \(Self.elementLimit + 1)")
        let words = Self.words("SORT_RO") + [sort.key] + bound + options
        let location = Self.location(of: sort.key, by: rules)
        return .ask(ScatterPlan(words, at: [location], .same).reusingCarrier())
    }

    private mutating func receive(elements replies: SubrequestReplies) throws(CommandError) {
        if let error = replies.errors.first { throw CommandError(error) }
        guard replies.numbers[0] <= Self.elementLimit else {
            throw CommandError(
                "ERR a SORT whose patterns name keys of other shards may have \(Self.elementLimit) elements. "
                    + "Give its keys one hash tag, or remove their rule with martlet spread")
        }
        elements = Self.strings(in: replies.output)
        phase = sort.weight.prefix == nil ? .fetching : .weighing
    }

    private mutating func receive(values replies: SubrequestReplies, limit: Int)
        throws(CommandError)
    {
        byteCount += replies.output.count
        guard byteCount <= limit else { throw .replyTooLong(limit) }
        for (position, reply) in zip(awaited, ReplyMerger.decode(replies.output)) {
            // A key of another type counts as missing.
            if case .error(let text) = reply, !text.hasPrefix("WRONGTYPE") {
                throw CommandError(text)
            }
            if case .bulk(let value) = reply.elements?.first ?? reply { values[position] = value }
        }
        let fitting = Self.pageByteCount * replies.count / replies.output.count
        pageLookupCount = max(1, min(fitting, 16 * replies.count, Self.pageLookupCounts.upperBound))
    }

    private mutating func proceed(_ services: inout LoopServices) throws(CommandError) -> RoundStep
    {
        let limit = services.settings.replyByteCount
        if let page = try nextPage(by: services.cluster.spreadRules, limit: limit) {
            return .ask(page)
        }
        if phase == .weighing {
            (elements, values, phase) = (try ordered(&services), [], .fetching)
            return try proceed(&services)
        }
        if let rule = cost.rule {
            services.executor.spreadMeter.noteRequest(
                under: rule, keyCount: cost.keyCount, byteCount: 0)
        }
        var writer = ReplyWriter(version: version)
        writer.array(values.count)
        for value in values {
            if let value { writer.bulk(value.span) } else { writer.null() }
        }
        return .answer(.same, SubrequestReplies(writer.bytes))
    }

    /// Extends ``values`` by a page of look-ups. Returns `nil` if the phase has none left.
    private mutating func nextPage(by rules: SpreadRules, limit: Int) throws(CommandError)
        -> ScatterPlan?
    {
        var page = ScatterPlan([], .concatenation)
        let (sources, mget, hget) = (sources, Self.words("MGET"), Self.words("HGET"))
        awaited = []
        while values.count < elements.count * sources.count, awaited.count < pageLookupCount {
            let element = elements[values.count / sources.count]
            // Patterns can repeat an element any number of times.
            byteCount += element.count + MemoryLayout<[UInt8]>.stride
            guard byteCount <= limit else { throw .replyTooLong(limit) }
            switch sources[values.count % sources.count] {
            case .element: values.append(element)
            case .nothing: values.append(nil)
            case .lookup(let prefix, let suffix, let field):
                let key = prefix + element + suffix
                if !PartitionKey.isOne(key.span) {
                    awaited.append(values.count)
                    page.add(
                        field.map { hget + [key, $0] } ?? mget + [key],
                        at: Self.location(of: key, by: rules))
                    cost = (cost.rule ?? rules.prefix(matching: key.span), cost.keyCount + 1)
                }
                values.append(nil)
            }
        }
        return awaited.isEmpty ? nil : page.reusingCarrier()
    }

    /// Runs the command on a copy of the elements and their weights, so that the order and the errors are its own.
    private func ordered(_ services: inout LoopServices) throws(CommandError) -> [[UInt8]] {
        var keyspace = Keyspace(hashSecret: services.generator.next(), isWhole: true)
        let list = Array("l".utf8)
        for (position, (element, weight)) in zip(elements, values).enumerated() {
            var place = keyspace.locate(list.span, now: 0)
            keyspace.insert(element.span, at: position, ofList: list.span, at: &place)
            guard let weight else { continue }
            let key = [UInt8(ascii: "w")] + element
            place = keyspace.locate(key.span, now: 0)
            keyspace.setString(weight.span, of: key.span, at: &place, deadline: Keyspace.noDeadline)
        }
        var bytes: [UInt8] = []
        var frame = RequestFrame()
        bytes.append(request: Self.words("SORT_RO l BY w*") + sort.order)
        guard let row = services.executor.parseKept(bytes.span, into: &frame),
            let body = services.executor.table.bodies[row].read
        else { preconditionFailure("SORT_RO has no body") }
        var context = ExecutionContext(
            now: 0, featureVersion: FeatureVersion.longCommands, database: SpreadRules.database)
        var writer = ReplyWriter()
        try body(keyspace, Request(bytes: bytes.span, frame: frame), &context, &writer)
        return Self.strings(in: writer.bytes)
    }

    private static func isRefusal(_ error: String) -> Bool {
        error.hasPrefix("CROSSSLOT") || error == CommandError.outOfCustody.text
            || error == CommandError.loanTooLarge.text
    }

    private static func strings(in array: [UInt8]) -> [[UInt8]] {
        (ReplyMerger.decode(array)[0].elements ?? []).compactMap {
            if case .bulk(let bytes) = $0 { bytes } else { nil }
        }
    }

    private static func location(of key: [UInt8], by rules: SpreadRules) -> KeyLocation {
        KeyLocation(slot: rules.slot(of: key.span), database: SpreadRules.database)
    }

    private static func words(_ line: String) -> [[UInt8]] {
        line.utf8.split(separator: UInt8(ascii: " ")).map { Array($0) }
    }
}
