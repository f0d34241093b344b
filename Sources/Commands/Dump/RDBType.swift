import Primitives

/// The byte before a value in RDB, the format of Redis's files and of `DUMP`: the value's type and how it is written.
package enum RDBType: UInt8 {
    case string = 0
    case list = 1
    case set = 2
    case sortedSetWithTextScores = 3
    case hash = 4
    case sortedSet = 5
    /// Martlet stores only an ``RDBDocument``.
    case module = 7
    case hashZipmap = 9
    case listZiplist = 10
    case setIntset = 11
    case sortedSetZiplist = 12
    case hashZiplist = 13
    case listOfZiplists = 14
    case stream = 15
    case hashListpack = 16
    case sortedSetListpack = 17
    case listOfListpacks = 18
    case streamWithCounts = 19
    case setListpack = 20
    case streamWithActiveTimes = 21
    case valkeyHashWithDeadlines = 22
    case hashWithDeadlines = 24
    case hashListpackWithDeadlines = 25
    case streamWithProducers = 26
    case streamWithReturnedEntries = 27
    case setListpackWithDeadlines = 34
    case setWithDeadlines = 35

    /// Bytes up to this one are taken for types, including those that Martlet can't read.
    package static let lastAssigned: UInt8 = 36

    package static let newestRedisVersion: UInt16 = 17
    package static let newestValkeyVersion: UInt16 = 82

    package static func isValkeys(version: UInt16) -> Bool { 80...newestValkeyVersion ~= version }

    /// Whether the meaning of type bytes is known in a version of the format.
    package static func knows(version: UInt16) -> Bool {
        version <= newestRedisVersion || isValkeys(version: version)
    }

    /// Tools write any version, so it only tells Valkey's own types from Redis's with the same number.
    package init(_ byte: UInt8, version: UInt16, featureVersion: UInt16 = FeatureVersion.newest)
        throws(CommandError)
    {
        if let type = RDBType(rawValue: byte), byte <= 22 || !Self.isValkeys(version: version),
            byte < Self.setListpackWithDeadlines.rawValue
                || featureVersion >= FeatureVersion.memberDeadlines,
            type != .module || featureVersion >= FeatureVersion.json
        {
            self = type
            return
        }
        switch byte {
        case 6, 7: throw .notRestorable("a value of a module")
        case 23...Self.lastAssigned:
            throw .notRestorable("a value of RDB type \(byte) in version \(version)")
        default: throw .badFormat
        }
    }

    /// The version that `DUMP` writes: that of Redis 7.0, or of the first Redis that has the type.
    var version: UInt16 {
        switch self {
        case .setWithDeadlines: 17
        case .streamWithReturnedEntries: 14
        case .hashWithDeadlines: 12
        default: 10
        }
    }

    /// Each type of streams has all that those before it have.
    package func includes(_ other: RDBType) -> Bool { rawValue >= other.rawValue }
}

extension CommandError {
    package static let badFormat = CommandError("ERR Bad data format")

    package static func notRestorable(_ what: String) -> CommandError {
        CommandError("ERR the payload holds \(what), which Martlet can't store")
    }

    package static func notDumpable(_ what: String) -> CommandError {
        CommandError("ERR the format of DUMP can't hold \(what); use 'martlet backup'")
    }

    package static func valueTooLarge(byteLimit: Int) -> CommandError {
        CommandError(
            "ERR the value has more than \(byteLimit >> 20) MiB: all other clients would wait too "
                + "long. Nothing was done")
    }
}
