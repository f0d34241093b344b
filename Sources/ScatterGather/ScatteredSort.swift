import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// One attempt of an ``AtomicSort``: it lists the elements, fetches their weights, orders them, and fetches the values of the chosen ones.
///
/// Invariant: each key is watched before it is read, and the reply is used only if none has changed by the end.
struct ScatteredSort {
    private enum Phase {
        case listing
        case weighing(ElementOrder)
        case fetching
        case checking
    }

    /// The elements are decoded in one turn, and ordered with their weights in another.
    private static let limit = (elementCount: 100_000, byteCount: 32 << 20, valueCount: 1_000_000)
    /// A page begins small, because the size of its values is unknown.
    private static let pageLookupCount = (first: 16, most: 512)
    private static let pageByteCount = 4 << 20
    private static let workOfLookup = 2048

    private let sort: PatternSort
    private let version: RESPVersion
    private var phase = Phase.listing
    private var watches = ReadWatches()
    /// The present page's look-ups, while their keys are being watched.
    private var awaitedLookups: [[[UInt8]]] = []
    private var elements: [[UInt8]] = []
    /// Of the phase's values, those of the present round. Each element has one value for each of the ``sources``.
    private var page = 0..<0
    private var isPageTransaction = false
    private var lookupLimit = Self.pageLookupCount.first
    /// Of the elements and their weights.
    private var byteCount = 0
    private var reply: [UInt8] = []
    /// How many keys were looked up, and the rule of the first spread one.
    private var cost: (rule: String?, keyCount: Int) = (nil, 0)

    init(_ sort: PatternSort, version: RESPVersion) { (self.sort, self.version) = (sort, version) }

    /// - Returns: `nil` if a key has changed.
    mutating func step(after replies: SubrequestReplies, _ services: inout LoopServices)
        -> RoundStep?
    {
        do throws(CommandError) {
            switch phase {
            case .listing: try receive(listing: replies, &services)
            case .weighing, .fetching:
                guard awaitedLookups.isEmpty else { return try receive(watches: replies, services) }
                try receive(values: replies, &services)
            case .checking: return try ReadWatches.areUnchanged(replies) ? check(&services) : nil
            }
            return try proceed(&services)
        } catch {
            return .fail(error.text)
        }
    }

    private mutating func check(_ services: inout LoopServices) -> RoundStep {
        phase = .checking
        // Without look-ups, the listing was the only read.
        if cost.keyCount > 0, let round = watches.nextChecks() { return .ask(round) }
        if let rule = cost.rule {
            services.executor.spreadMeter.noteRequest(
                under: rule, keyCount: cost.keyCount, byteCount: 0)
        }
        return .answer(.same, SubrequestReplies(reply))
    }

    // MARK: Elements

    /// Without a pattern for the weights, the key's shard can order the elements and apply `LIMIT`.
    mutating func firstRound(_ cluster: borrowing ClusterView) -> ScatterPlan {
        let most = Self.limit.elementCount + 1
        let unsorted = ["BY", "nosort"].map { Array($0.utf8) }
        let options =
            switch sort.weight {
            case .element: sort.order(limitedTo: most)
            case .nothing: unsorted + sort.order(limitedTo: most)
            case .lookup: unsorted + PatternSort.limit(most)
            }
        let words = [Array("SORT_RO".utf8), sort.key] + options
        var round = watches.round(watching: [sort.key], isEachAlone: true, cluster)
        round.add(words, at: Self.location(of: sort.key, by: cluster.spreadRules))
        return round
    }

    private mutating func receive(listing both: SubrequestReplies, _ services: inout LoopServices)
        throws(CommandError)
    {
        let start = SubrequestReplies.end(of: both.output, at: 0)
        let replies = SubrequestReplies(Array(both.output[start...]))
        if let error = replies.errors.first { throw CommandError(error) }
        _ = try watches.receive(ReplyMerger.decode(Array(both.output[..<start])))
        byteCount = replies.output.count
        services.executor.workInTurn += byteCount
        guard replies.numbers[0] <= Self.limit.elementCount, byteCount <= Self.limit.byteCount
        else { throw Self.tooLarge }
        guard case .lookup = sort.weight else { return try beginFetching(for: replies.output) }
        elements = Self.strings(in: replies.output)
        phase = .weighing(ElementOrder(hashSecret: services.generator.next()))
    }

    private mutating func beginFetching(for chosen: [UInt8]) throws(CommandError) {
        (phase, elements, page) = (.fetching, Self.strings(in: chosen), 0..<0)
        guard valueCount <= Self.limit.valueCount else { throw Self.tooLarge }
        reply.append(header: "*", Int64(valueCount))
    }

    // MARK: Values

    private var sources: [PatternSort.Source] {
        if case .weighing = phase { return [sort.weight] }
        return sort.outputs.isEmpty ? [.element] : sort.outputs
    }

    private var valueCount: Int { elements.count * sources.count }

    private mutating func proceed(_ services: inout LoopServices) throws(CommandError) -> RoundStep
    {
        let lookups = nextPage(by: services.cluster.spreadRules)
        guard lookups.isEmpty else {
            awaitedLookups = lookups
            let keys = lookups.map { $0[1] }
            return .ask(watches.round(watching: keys, isEachAlone: false, services.cluster))
        }
        try finishPage(with: [], services)
        if case .weighing(let order) = phase {
            try beginFetching(for: try order.reply(to: sort.order, services.executor))
            return try proceed(&services)
        }
        return check(&services)
    }

    private mutating func receive(
        watches replies: SubrequestReplies, _ services: borrowing LoopServices
    )
        throws(CommandError) -> RoundStep
    {
        // A sharded stream counts as missing, whatever it holds.
        let keys = try watches.receive(ReplyMerger.decode(replies.output)).filter { $0.count > 1 }
        guard keys.isEmpty else {
            return .ask(
                watches.round(watching: Array(keys.joined()), isEachAlone: true, services.cluster))
        }
        return .ask(round(of: exchange(&awaitedLookups, with: []), services.cluster))
    }

    /// The look-ups of the next page. Without any, it is the phase's last.
    private mutating func nextPage(by rules: SpreadRules) -> [[[UInt8]]] {
        var lookups: [[[UInt8]]] = []
        let (sources, count) = (sources, valueCount)
        var end = page.upperBound
        while end < count, lookups.count < lookupLimit {
            if let words = sources[end % sources.count].request(for: elements[end / sources.count])
            {
                let key = words[1]
                lookups.append(words)
                cost = (cost.rule ?? rules.prefix(matching: key.span), cost.keyCount + 1)
            }
            end += 1
        }
        page = page.upperBound..<end
        return lookups
    }

    /// During a move it is one transaction, which takes one loan. Separate look-ups would take a loan each, one after the other.
    private mutating func round(of lookups: [[[UInt8]]], _ cluster: borrowing ClusterView)
        -> ScatterPlan
    {
        var round = ScatterPlan([], .concatenation)
        let rules = cluster.spreadRules
        isPageTransaction = rules.isChanging
        guard isPageTransaction else {
            for words in lookups { round.add(words, at: Self.location(of: words[1], by: rules)) }
            return round.reusingCarrier()
        }
        let home = SpreadRules.homeSlot
        var transaction: [UInt8] = []
        transaction.append(.read, slot: home, watchedCount: 0, queuedCount: lookups.count)
        for words in lookups {
            var command: [UInt8] = []
            command.append(request: words)
            transaction.append(.command, command.span)
        }
        if cluster.metadata.featureVersion >= FeatureVersion.shippedCommands {
            TransactionRequest.allowShipping(&transaction)
        }
        round.add(encoded: transaction, at: KeyLocation(slot: home, database: SpreadRules.database))
        return round.reusingCarrier()
    }

    private mutating func receive(values: SubrequestReplies, _ services: inout LoopServices)
        throws(CommandError)
    {
        var replies = ReplyMerger.decode(values.output)
        if isPageTransaction {
            if let error = values.errors.first { throw CommandError(error) }
            replies = replies[0].elements ?? []
        }
        // With all shards on this event loop, the pages would otherwise follow each other in one turn.
        services.executor.workInTurn += replies.count * Self.workOfLookup + values.output.count
        let fitting = Self.pageByteCount * replies.count / values.output.count
        lookupLimit = max(1, min(fitting, 2 * replies.count, Self.pageLookupCount.most))
        try finishPage(with: replies, services)
    }

    private mutating func finishPage(with replies: [Reply], _ services: borrowing LoopServices)
        throws(CommandError)
    {
        var replies = replies[...]
        let sources = sources
        for position in page {
            let (element, source) = (
                elements[position / sources.count], sources[position % sources.count]
            )
            var value: [UInt8]?
            if case .element = source {
                value = element
            } else if source.request(for: element) != nil {
                value = try Self.value(in: replies.removeFirst())
            }
            if case .weighing(let order) = phase {
                byteCount += value?.count ?? 0
                guard byteCount <= Self.limit.byteCount else { throw Self.tooLarge }
                order.append(element, weight: value)
            } else if let value {
                let limit = services.settings.replyByteCount
                guard reply.count + value.count <= limit else { throw .replyTooLong(limit) }
                reply.append(bulk: value.span)
            } else {
                reply += version == .two ? Array("$-1\r\n".utf8) : Array("_\r\n".utf8)
            }
        }
    }

    /// A key of another type counts as missing.
    private static func value(in reply: Reply) throws(CommandError) -> [UInt8]? {
        if case .error(let text) = reply, !text.hasPrefix("WRONGTYPE"),
            !CommandError(text).isOfShardedStream
        {
            throw CommandError(text)
        }
        return if case .bulk(let value) = reply.elements?.first ?? reply { value } else { nil }
    }

    private static var tooLarge: CommandError {
        CommandError(
            "ERR a SORT whose patterns name keys of other shards may have \(limit.elementCount) elements, "
                + "\(limit.byteCount >> 20) MiB of elements and weights, and \(limit.valueCount) results. "
                + "Give its keys one hash tag, or remove their rule with martlet spread")
    }

    private static func strings(in array: [UInt8]) -> [[UInt8]] {
        (ReplyMerger.decode(array)[0].elements ?? []).compactMap {
            if case .bulk(let bytes) = $0 { bytes } else { nil }
        }
    }

    static func location(of key: [UInt8], by rules: SpreadRules) -> KeyLocation {
        KeyLocation(slot: rules.slot(of: key.span), database: SpreadRules.database)
    }
}
