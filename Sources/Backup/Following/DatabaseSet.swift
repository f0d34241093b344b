/// A set of a source server's databases. Numbers from 63 on, which Martlet never imports, share one member.
struct DatabaseSet: OptionSet, Sendable {
    let rawValue: UInt64

    static let all = DatabaseSet(rawValue: .max)

    static func only(_ database: UInt64) -> DatabaseSet {
        DatabaseSet(rawValue: 1 << min(database, 63))
    }

    func covers(_ key: SourceKey) -> Bool { contains(.only(key.database)) }
}
