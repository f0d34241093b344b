import Commands
import Keyspace
import RESP

/// The arguments of `GEOSEARCH`, `GEORADIUS` and their variants.
struct GeoQuery {
    enum Form {
        case radius
        case radiusByMember
        case search
    }

    private(set) var metersPerUnit = 1.0
    /// Which members come first: the nearest or the farthest. `nil` when they are not sorted.
    private(set) var order: End?
    private(set) var limit: Int?
    /// Whether the search ends as soon as it has found ``limit`` members.
    private(set) var takesAny = false
    private(set) var (withDistance, withScore, withPoint) = (false, false, false)
    private(set) var storesDistance = false
    private var center: GeoPoint?
    private var shape: GeoArea.Shape?
    private var (isFromMember, isFromPoint, isCircle, isBox) = (false, false, false, false)

    /// `nil` when the center is a member of a key that is absent.
    var area: GeoArea? {
        guard let center, let shape else { return nil }
        return GeoArea(shape, around: center)
    }

    /// How many values are answered with each member.
    var detailCount: Int { (withDistance ? 1 : 0) + (withScore ? 1 : 0) + (withPoint ? 1 : 0) }

    /// `stores` says whether the request has a destination; `elements` are those of the key to search.
    init(parsing request: borrowing Request, _ form: Form, stores: Bool, in elements: Elements)
        throws(CommandError)
    {
        var index: Int
        switch form {
        case .radius:
            center = try GeoPoint(parsing: request[2], request[3])
            try readCircle(request, at: 4)
            index = DestinationOption.georadius.firstOption
        case .radiusByMember:
            try readCenter(request[2], in: elements)
            if center != nil { try readCircle(request, at: 3) }
            index = DestinationOption.georadiusbymember.firstOption
        case .search: index = stores ? 3 : 2
        }
        while index < request.count {
            let word = request[index]
            let hasValue = index + 1 < request.count
            if takeFlag(word) {
                index += 1
            } else if hasValue, word.equalsIgnoringCase("count") {
                let count = try request[index + 1].integerArgument()
                guard count > 0 else { throw CommandError("ERR COUNT must be > 0") }
                limit = Int(count)
                index += 2
            } else if stores, form == .search || hasValue, word.equalsIgnoringCase("storedist") {
                storesDistance = true
                index += form == .search ? 1 : 2
            } else if form == .search {
                index += try readAreaOption(request, at: index, in: elements)
            } else {
                guard stores, hasValue, word.equalsIgnoringCase("store") else { throw .syntax }
                storesDistance = false
                index += 2
            }
        }
        try check(request, form, stores: stores)
        if limit != nil, !takesAny, order == nil { order = .first }
    }

    private func check(_ request: borrowing Request, _ form: Form, stores: Bool)
        throws(CommandError)
    {
        if stores, detailCount > 0 {
            let subject = form == .search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
            throw CommandError(
                "ERR \(subject) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        }
        let hasCenter = isFromMember || isFromPoint
        if form == .search, !hasCenter || shape == nil {
            let options = hasCenter ? "BYRADIUS and BYBOX" : "FROMMEMBER or FROMLONLAT"
            let name = String(decoding: request.copy(0), as: UTF8.self)
            throw CommandError("ERR exactly one of \(options) can be specified for \(name)")
        }
        if takesAny, limit == nil {
            throw CommandError("ERR the ANY argument requires COUNT argument")
        }
    }

    private mutating func takeFlag(_ word: Span<UInt8>) -> Bool {
        if word.equalsIgnoringCase("withdist") {
            withDistance = true
        } else if word.equalsIgnoringCase("withhash") {
            withScore = true
        } else if word.equalsIgnoringCase("withcoord") {
            withPoint = true
        } else if word.equalsIgnoringCase("any") {
            takesAny = true
        } else if word.equalsIgnoringCase("asc") {
            order = .first
        } else if word.equalsIgnoringCase("desc") {
            order = .last
        } else {
            return false
        }
        return true
    }

    /// Reads the center or the shape of `GEOSEARCH`; returns how many words it has.
    private mutating func readAreaOption(
        _ request: borrowing Request, at index: Int, in elements: Elements
    ) throws(CommandError) -> Int {
        let word = request[index]
        let rest = request.count - index
        if rest >= 2, !isFromPoint, word.equalsIgnoringCase("frommember") {
            try readCenter(request[index + 1], in: elements)
            return 2
        }
        if rest >= 3, !isFromMember, word.equalsIgnoringCase("fromlonlat") {
            center = try GeoPoint(parsing: request[index + 1], request[index + 2])
            isFromPoint = true
            return 3
        }
        if rest >= 3, !isBox, word.equalsIgnoringCase("byradius") {
            try readCircle(request, at: index + 1)
            return 3
        }
        guard rest >= 4, !isCircle, word.equalsIgnoringCase("bybox") else { throw .syntax }
        try readBox(request, at: index + 1)
        return 4
    }

    private mutating func readCenter(_ member: Span<UInt8>, in elements: Elements)
        throws(CommandError)
    {
        center = elements.point(of: member)
        isFromMember = true
        guard center != nil || elements.count == 0 else {
            throw CommandError("ERR could not decode requested zset member")
        }
    }

    private mutating func readCircle(_ request: borrowing Request, at index: Int)
        throws(CommandError)
    {
        let radius = try request[index].score(else: CommandError("ERR need numeric radius"))
        guard radius >= 0 else { throw CommandError("ERR radius cannot be negative") }
        metersPerUnit = try request[index + 1].metersPerUnit()
        shape = .circle(radius: radius * metersPerUnit)
        isCircle = true
    }

    private mutating func readBox(_ request: borrowing Request, at index: Int) throws(CommandError)
    {
        let width = try request[index].score(else: CommandError("ERR need numeric width"))
        let height = try request[index + 1].score(else: CommandError("ERR need numeric height"))
        guard width >= 0, height >= 0 else {
            throw CommandError("ERR height or width cannot be negative")
        }
        metersPerUnit = try request[index + 2].metersPerUnit()
        shape = .box(halfWidth: width * metersPerUnit / 2, halfHeight: height * metersPerUnit / 2)
        isBox = true
    }
}
