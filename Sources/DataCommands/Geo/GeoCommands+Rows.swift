import Commands

/// The rows of the commands on places.
extension GeoCommands {
    private static let point = "longitude:double latitude:double"
    private static let unit = "<unit: M | KM | FT | MI>"
    private static let details = "[WITHCOORD] [WITHDIST] [WITHHASH]"
    private static let radiusArguments =
        "radius:double \(unit) \(details) [count: COUNT count [ANY]@6.2.0] [order: ASC | DESC]"
    private static let storeOptions = "[STORE destination] [STOREDIST destination]"
    private static let searchArguments = """
        <from: FROMMEMBER member | FROMLONLAT \(point)>
        <by: BYRADIUS radius:double \(unit) | BYBOX width:double height:double \(unit)>
        [order: ASC | DESC] [count: COUNT count [ANY]]
        """
    private static let searchComplexity =
        "O(N) for the N members in and near the area, and O(M log M) to sort the M in it."
    private static let searchDiffers = """
        With `COUNT`, members at the same distance may be ordered differently than in Redis.
        """
    private static let storeDiffers = """
        \(searchDiffers) A distance that `STOREDIST` stores is the same on every machine. Redis's depends on \
        its C library, so the last of the 17 digits sometimes differ.
        """

    static let rows: [Command] = [
        Command(
            "GEOADD key [condition: NX | XX]@6.2.0 [change: CH]@6.2.0 <data: \(point) member> ...",
            "Adds places to a sorted set, or moves them.",
            since: "3.2.0", group: .geo, complexity: "O(log N) for each member.",
            flags: [.write, .denyOOM], keys: "RW update",
            does: .write(.long, .namedKeys, .change("zadd", .sortedSet)), body: .write(geoadd)),
        Command(
            "GEODIST key member1 member2 [unit: M | KM | FT | MI]",
            "Answers the distance between two places.",
            since: "3.2.0", group: .geo, complexity: "O(log N) for N members.", flags: [.readonly],
            keys: "RO access", does: .read(.long, .namedKeys, .follower), body: .read(geodist)),
        Command(
            "GEOHASH key [member [member ...]]",
            "Answers the geohash strings of places.",
            since: "3.2.0", group: .geo, complexity: "O(log N) for each member.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            body: .read(points(asHashes: true))),
        Command(
            "GEOPOS key [member [member ...]]",
            "Answers the longitude and latitude of places.",
            since: "3.2.0", group: .geo, complexity: "O(log N) for each member.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            body: .read(points(asHashes: false))),
        Command(
            "GEORADIUS key \(point) \(radiusArguments) \(storeOptions)",
            "Answers or stores the places within a distance of a point.",
            since: "3.2.0", group: .geo, complexity: searchComplexity,
            flags: [.write, .denyOOM, .movableKeys], keys: "RO access, OW update, OW update",
            deprecatedSince: "6.2.0", replacedBy: "`GEOSEARCH` or `GEOSEARCHSTORE` with `BYRADIUS`",
            differs: storeDiffers,
            does: .write(.long, .namedKeys, .store("georadiusstore", .sortedSet), misses: .first),
            body: searchOrStore(.radius, .georadius)),
        Command(
            "GEORADIUS_RO key \(point) \(radiusArguments)",
            "Answers the places within a distance of a point.",
            since: "3.2.10", group: .geo, complexity: searchComplexity, flags: [.readonly],
            keys: "RO access", deprecatedSince: "6.2.0", replacedBy: "`GEOSEARCH` with `BYRADIUS`",
            differs: searchDiffers, does: .read(.long, .namedKeys, .follower),
            body: .read(search(.radius))),
        Command(
            "GEORADIUSBYMEMBER key member \(radiusArguments) \(storeOptions)",
            "Answers or stores the places within a distance of a member.",
            since: "3.2.0", group: .geo, complexity: searchComplexity,
            flags: [.write, .denyOOM, .movableKeys], keys: "RO access, OW update, OW update",
            deprecatedSince: "6.2.0",
            replacedBy: "`GEOSEARCH` or `GEOSEARCHSTORE` with `FROMMEMBER`", differs: storeDiffers,
            does: .write(.long, .namedKeys, .store("georadiusstore", .sortedSet), misses: .first),
            body: searchOrStore(.radiusByMember, .georadiusbymember)),
        Command(
            "GEORADIUSBYMEMBER_RO key member \(radiusArguments)",
            "Answers the places within a distance of a member.",
            since: "3.2.10", group: .geo, complexity: searchComplexity, flags: [.readonly],
            keys: "RO access", deprecatedSince: "6.2.0",
            replacedBy: "`GEOSEARCH` with `FROMMEMBER`", differs: searchDiffers,
            does: .read(.long, .namedKeys, .follower), body: .read(search(.radiusByMember))),
        Command(
            "GEOSEARCH key \(searchArguments) \(details)",
            "Answers the places in a circle or a box.",
            since: "6.2.0", group: .geo, complexity: searchComplexity, flags: [.readonly],
            keys: "RO access", differs: searchDiffers, does: .read(.long, .namedKeys, .follower),
            body: .read(search(.search))),
        Command(
            "GEOSEARCHSTORE destination source \(searchArguments) [STOREDIST]",
            "Stores the places in a circle or a box, or their distances, as a sorted set.",
            since: "6.2.0", group: .geo, complexity: searchComplexity, flags: [.write, .denyOOM],
            keys: "OW update, RO access", differs: storeDiffers,
            does: .write(
                .long, .namedKeys, .store("geosearchstore", .sortedSet), misses: .allButFirst),
            body: geosearchstore),
    ]
}
