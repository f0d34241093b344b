import Commands
import Keyspace
import RESP

/// The commands on places: members of a sorted set whose scores say where they are (``GeoCell``).
enum GeoCommands {
    // MARK: Members

    static let geoadd: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var (onlyNew, onlyPresent, countsChanges) = (false, false, false)
        var first = 2
        while first < request.count {
            if request[first].equalsIgnoringCase("nx") {
                onlyNew = true
            } else if request[first].equalsIgnoringCase("xx") {
                onlyPresent = true
            } else if request[first].equalsIgnoringCase("ch") {
                countsChanges = true
            } else {
                break
            }
            first += 1
        }
        let rest = request.count - first
        guard rest > 0, rest % 3 == 0, !(onlyNew && onlyPresent) else { throw .syntax }
        try context.willPass(rest / 3, of: .sortedSet)
        var scores: [Double] = []
        for index in stride(from: first, to: request.count, by: 3) {
            let point = try GeoPoint(parsing: request[index], request[index + 1])
            scores.append(Double(GeoCell(of: point).code))
        }
        var place = try context.locate(request[1], of: .sortedSet, in: keyspace)
        var count = 0
        for (number, score) in scores.enumerated() {
            let member = request[first + 3 * number + 2]
            let former = keyspace.elements(at: place).score(of: member)
            guard score != former, former == nil ? !onlyPresent : !onlyNew else { continue }
            if former == nil || countsChanges { count += 1 }
            keyspace.setScore(score, former: former, of: member, in: request[1], at: &place)
        }
        reply.integer(count)
    }

    /// `GEOPOS` and `GEOHASH`.
    static func points(asHashes: Bool) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            try context.willPass(request.count - 2, of: .sortedSet)
            let elements = keyspace.elements(at: place)
            reply.array(request.count - 2)
            for index in 2..<request.count {
                switch (elements.point(of: request[index]), asHashes) {
                case (let point?, true): reply.geohash(point)
                case (let point?, false): reply.point(point)
                case (nil, true): reply.null()
                case (nil, false): reply.nullArray()
                }
            }
        }
    }

    static let geodist: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count <= 5 else { throw .syntax }
        let metersPerUnit = request.count == 5 ? try request[4].metersPerUnit() : 1
        let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
        let elements = keyspace.elements(at: place)
        guard let one = elements.point(of: request[2]), let other = elements.point(of: request[3])
        else { return reply.null() }
        reply.distance(one.distance(to: other, scales: one.scale * other.scale) / metersPerUnit)
    }

    // MARK: Searches

    static func search(_ form: GeoQuery.Form) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            let elements = keyspace.elements(at: place)
            let query = try GeoQuery(parsing: request, form, stores: false, in: elements)
            let matches = try query.matches(in: elements, &context)
            reply.array(matches.count)
            let byteLimit = try context.willReply(&reply)
            for match in matches where !reply.isTooLong {
                if query.detailCount > 0 { reply.array(1 + query.detailCount) }
                reply.each(of: elements, at: match.positions)
                if query.withDistance { reply.distance(match.meters / query.metersPerUnit) }
                if query.withScore { reply.integer(Int64(match.score)) }
                if query.withPoint { reply.point(GeoCell(score: match.score).center) }
            }
            try context.didReply(&reply, restoring: byteLimit)
        }
    }

    /// `GEORADIUS` and `GEORADIUSBYMEMBER`.
    static func searchOrStore(_ form: GeoQuery.Form, _ option: DestinationOption) -> Command.Body {
        option.body(
            read: search(form), store: store(form, source: 1), weigh: weigh(form, source: 1))
    }

    static var geosearchstore: Command.Body {
        let store = store(.search, source: 2)
        return .write(
            { keyspace, request, context, reply throws(CommandError) in
                try store(&keyspace, request, 1, &context, &reply)
            }, weigh: weigh(.search, source: 2))
    }

    private static func store(_ form: GeoQuery.Form, source: Int) -> DestinationOption.StoreBody {
        { keyspace, request, destination, context, reply throws(CommandError) in
            let place = try context.locate(request[source], of: .sortedSet, in: keyspace)
            let query = try GeoQuery(
                parsing: request, form, stores: true, in: keyspace.elements(at: place))
            var members = try copyMatches(of: query, in: keyspace.elements(at: place), &context)
            var target = context.locate(request[destination], in: keyspace)
            keyspace.store(&members, as: .sortedSet, of: request[destination], at: &target)
            reply.integer(members.count)
        }
    }

    private static func copyMatches(
        of query: GeoQuery, in elements: Elements, _ context: inout ExecutionContext
    ) throws(CommandError) -> MemberList {
        let matches = try query.matches(in: elements, &context)
        // The members that were found may be much longer than the average one.
        var byteCount = 0
        for match in matches {
            elements.forEach(at: match.positions) { member, _ in
                byteCount += member.count
                return true
            }
        }
        if context.hasElementLimits {
            try context.willMake(
                max(byteCount, elements.weight(of: matches.count, as: .sortedSet, context)))
        } else {
            try context.willPass(matches.count, of: .sortedSet)
            try context.willMake(
                context.weight(of: matches.count, byteCount: byteCount, as: .sortedSet))
        }
        var members = MemberList()
        for match in matches {
            members.append(match.positions, of: elements) {
                query.storesDistance ? match.meters / query.metersPerUnit : $1
            }
        }
        return members
    }

    private static func weigh(_ form: GeoQuery.Form, source: Int) -> WeighBody {
        { keyspace, request, context in
            let place = context.locate(request[source], in: keyspace)
            guard place.type == .sortedSet else { return 0 }
            let elements = keyspace.elements(at: place)
            guard let query = try? GeoQuery(parsing: request, form, stores: true, in: elements)
            else { return 0 }
            let count = query.candidates(in: elements).reduce(0) { $0 + $1.count }
            return elements.weight(of: min(count, query.limit ?? .max), as: .sortedSet, context)
        }
    }
}

extension Elements {
    /// Where a member of a sorted set is; `nil` when there is no such member.
    func point(of member: Span<UInt8>) -> GeoPoint? {
        score(of: member).map { GeoCell(score: $0).center }
    }
}
