import Commands
import Keyspace
import Primitives
import RESP

/// `SORT` and `SORT_RO`.
enum SortCommands {
    private static let arguments = """
        key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [order: ASC | DESC]
        [sorting: ALPHA]
        """
    private static let complexity =
        "O(N log N) for N elements, and a look-up for each element and pattern."
    private static let differs = """
        `ALPHA` compares bytes, regardless of locale. In the sharded database, a pattern with `*` needs the key's \
        hash tag before the star, as in `SORT {u}ids BY {u}age:*`. The command is rejected if the values that its \
        patterns fetch exceed both 576 MiB and the script memory limit.
        """
    /// From how many elements the size of a result is estimated.
    private static let sampleCount = 8

    static let rows: [Command] = [
        Command(
            "SORT \(arguments) [STORE destination]",
            "Sorts the elements of a list, set or sorted set, and answers them or stores them as a list.",
            since: "1.0.0", group: .generic, complexity: complexity,
            flags: [.write, .denyOOM, .movableKeys], keys: "RO access, RO access, OW update",
            categories: [.set, .sortedSet, .list, .dangerous],
            featureVersion: FeatureVersion.collections,
            differs: differs,
            does: .write(.long, .anyKeys, .store("sortstore", .list), misses: .first),
            permissions: .sort,
            body: DestinationOption.sort.body(read: answer, store: store, weigh: weigh)),
        Command(
            "SORT_RO \(arguments)",
            "Answers the elements of a list, set or sorted set in sorted order.",
            since: "7.0.0", group: .generic, complexity: complexity,
            flags: [.readonly, .movableKeys], keys: "RO access, RO access",
            categories: [.set, .sortedSet, .list, .dangerous],
            featureVersion: FeatureVersion.collections,
            differs: differs, does: .read(.long, .anyKeys, .leader), permissions: .sort,
            body: .read(answer)),
    ]

    private static let answer: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        var result = try sort(request, stores: false, keyspace, &context)
        reply.array(result.count)
        result.forEach(request, keyspace, context) { value, isMissing in
            if isMissing { reply.null() } else { reply.bulk(value) }
        }
    }

    private static let store: DestinationOption.StoreBody = {
        keyspace, request, destination, context, reply throws(CommandError) in
        var result = try sort(request, stores: true, keyspace, &context)
        try context.willMake(
            context.weight(of: result.count, byteCount: result.byteCount, as: .list))
        // The destination may be one of the keys that patterns read.
        var (bytes, lengths): ([UInt8], [UInt32]) = ([], [])
        bytes.reserveCapacity(result.byteCount)
        lengths.reserveCapacity(result.count)
        result.forEach(request, keyspace, context) { value, _ in
            bytes.append(copying: value)
            lengths.append(UInt32(value.count))
        }
        var place = context.locate(request[destination], in: keyspace)
        keyspace.remove(&place)
        var start = 0
        for (position, length) in lengths.enumerated() {
            let range = start..<start + Int(length)
            keyspace.insert(
                bytes.span.extracting(range), at: position, ofList: request[destination], at: &place
            )
            start = range.upperBound
        }
        reply.integer(lengths.count)
    }

    private static let weigh: WeighBody = { keyspace, request, context in
        let place = context.locate(request[1], in: keyspace)
        guard place.type?.isCollection == true,
            var options = try? SortOptions(parsing: request, stores: true, in: context.database)
        else { return 0 }
        let elements = keyspace.elements(at: place)
        let count = options.window(among: elements.count).count
        if options.outputs.isEmpty || count == 0 {
            return elements.weight(of: count, as: .list, context)
        }
        options.sorts = false
        options.count = min(count, sampleCount)
        guard let sample = try? Sorter(elements, options, request, keyspace, &context) else {
            return 0
        }
        let weight = context.weight(of: sample.count, byteCount: sample.byteCount, as: .list)
        return min(
            weight / options.count * count,
            context.hasElementLimits ? Sorter.byteLimit : context.expansionByteLimit)
    }

    private static func sort(
        _ request: borrowing Request, stores: Bool, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Sorter {
        var options = try SortOptions(parsing: request, stores: stores, in: context.database)
        let place = context.locate(request[1], in: keyspace)
        guard place.type?.isCollection ?? true else { throw .wrongType }
        context.noteUncertainMembers(at: place, in: keyspace)
        // A set has no order to keep or to reverse. Redis stores its members, and gives them to scripts, sorted by their bytes.
        if place.type == .set, !options.sorts {
            if stores || context.isInScript {
                (options.sorts, options.isByBytes, options.weight) = (true, true, .element)
            } else {
                options.isDescending = false
            }
        }
        return try Sorter(keyspace.elements(at: place), options, request, keyspace, &context)
    }
}
