import Primitives

/// What one event loop has sampled of database 0 since an observer's last poll. It has key names, but no values.
package struct KeySamples: Equatable, Sendable {
    /// How a request uses its keys.
    package enum Usage: UInt8, Sendable {
        /// A command that uses all its keys atomically.
        case command = 1
        /// A command that can run shard by shard, such as `MGET`.
        case splittable = 2
        case blocking = 3
        /// A client that was already blocked when the observation began.
        case blocked = 4
        /// All keys from `WATCH` to `EXEC`. Its commands are also sampled one by one.
        case transaction = 5
        case script = 6
        /// A script that used a key outside `KEYS`.
        case undeclared = 7
        /// The keys that `SORT`, or a script's `SCAN` and the like, reach by a pattern. The one name is what they begin with.
        case pattern = 8
        /// A command on the whole database in a transaction. Its one name is empty.
        case queuedPattern = 9
        /// The keys of blocking commands on several hash slots, named as for ``pattern``. They are also sampled as ``blocking``.
        case blockingAcrossSlots = 10
        /// A ``transaction`` with a script, or with a command on several hash slots.
        case borrowingTransaction = 11
    }

    /// A uniform sample of similar requests; for those that a spread rule can refuse, a ``PrefixCover`` of all.
    package struct Stratum: Equatable, Sendable {
        package let usage: Usage
        package let command: String
        /// How many requests the sample stands for.
        package var count: Int
        /// The key names of each sampled request.
        package var requests: [[[UInt8]]]
        /// How many keys each of them has, including those whose names were dropped. Empty if that is unknown.
        package var widths: [Int] = []

        package init(usage: Usage, command: String, count: Int = 0, requests: [[[UInt8]]] = []) {
            (self.usage, self.command) = (usage, command)
            (self.count, self.requests) = (count, requests)
        }
    }

    /// A command on the whole database in the source of a stored script or function library.
    package struct CachedCall: Equatable, Sendable {
        /// The digits of the source's SHA-1.
        package let script: [UInt8]
        package let library: String?
        package let command: String
        /// What the keys that it reaches begin with; `nil` if its pattern is computed.
        package let start: [UInt8]?

        package init(script: [UInt8], library: String?, command: String, start: [UInt8]?) {
            (self.script, self.library) = (script, library)
            (self.command, self.start) = (command, start)
        }
    }

    package struct StoredKey: Equatable, Sendable {
        package let name: [UInt8]
        package let byteCount: Int
        /// How many visited keys it stands for.
        package let weight: Int
        /// Whether it is a list, set, sorted set or stream.
        package let isCollection: Bool

        package init(name: [UInt8], byteCount: Int, weight: Int, isCollection: Bool) {
            (self.name, self.byteCount) = (name, byteCount)
            (self.weight, self.isCollection) = (weight, isCollection)
        }
    }

    /// A part of a shard leader's scan, which visits keys in hash order.
    package struct Scan: Equatable, Sendable {
        /// The shard's hash slots.
        package var slots = 0...UInt16(SlotID.count - 1)
        /// The size of the shard's part of the database.
        package var keyCount = 0
        package var byteCount = 0
        /// How many keys were visited before this part, and in it.
        package var offset = 0
        package var visitedCount = 0
        package var isLast = false
        package var keys: [StoredKey] = []

        package init() {}
    }

    /// Longer names are cut here, and get a checksum that keeps them distinct.
    package static let nameByteLimit = 96

    package var strata: [Stratum] = []
    package var scans: [Scan] = []
    package var cachedCalls: [CachedCall] = []
    /// The sources with such calls that have run, in any database.
    package var ranScripts: [[UInt8]] = []
    /// Whether requests were left out because of a limit.
    package var hasGaps = false
    /// Whether this poll opened the observation window.
    package var isFirst = false

    package init() {}

    /// The sampled form of a key.
    package static func name(of key: Span<UInt8>) -> [UInt8] {
        var name = [UInt8](copying: key.extracting(first: nameByteLimit))
        if key.count > nameByteLimit {
            name.append(littleEndian: crc32c(key.extracting(last: 1024)))
        }
        return name
    }

    package var encoded: [UInt8] { encoded(for: FeatureVersion.newest) }

    /// Below ``FeatureVersion/spreadCosts``, it leaves out what an observer of an earlier release can't read.
    package func encoded(for featureVersion: UInt16) -> [UInt8] {
        let hasCosts = featureVersion >= FeatureVersion.spreadCosts
        var bytes: [UInt8] = [(hasGaps ? 1 : 0) | (hasCosts ? 2 : 0), isFirst ? 1 : 0]
        bytes.append(littleEndian: UInt32(strata.count))
        for stratum in strata {
            let isNew = stratum.usage == .borrowingTransaction
            bytes.append((isNew && !hasCosts ? .transaction : stratum.usage).rawValue)
            bytes.append(sized: stratum.command)
            bytes.append(littleEndian: UInt64(stratum.count))
            bytes.append(littleEndian: UInt32(stratum.requests.count))
            for names in stratum.requests {
                bytes.append(UInt8(names.count))
                for name in names { bytes.append(sized: name) }
            }
        }
        bytes.append(littleEndian: UInt16(scans.count))
        for scan in scans { Self.append(scan, to: &bytes) }
        if hasCosts { appendCosts(to: &bytes) }
        return bytes
    }

    private func appendCosts(to bytes: inout [UInt8]) {
        for stratum in strata {
            bytes.append(littleEndian: UInt32(stratum.widths.count))
            for width in stratum.widths { bytes.append(littleEndian: UInt32(clamping: width)) }
        }
        bytes.append(littleEndian: UInt32(cachedCalls.count))
        for call in cachedCalls {
            bytes.append(sized: call.script)
            bytes.append(sized: call.library ?? "")
            bytes.append(sized: call.command)
            bytes.append(call.start == nil ? 0 : 1)
            if let start = call.start { bytes.append(sized: start) }
        }
        bytes.append(littleEndian: UInt32(ranScripts.count))
        for script in ranScripts { bytes.append(sized: script) }
    }

    private static func append(_ scan: Scan, to bytes: inout [UInt8]) {
        bytes.append(littleEndian: scan.slots.lowerBound)
        bytes.append(littleEndian: scan.slots.upperBound)
        for number in [scan.keyCount, scan.byteCount, scan.offset, scan.visitedCount] {
            bytes.append(littleEndian: UInt64(clamping: number))
        }
        bytes.append(scan.isLast ? 1 : 0)
        bytes.append(littleEndian: UInt32(scan.keys.count))
        for key in scan.keys {
            bytes.append(sized: key.name)
            bytes.append(littleEndian: UInt64(clamping: key.byteCount))
            bytes.append(UInt8(key.weight))
            bytes.append(key.isCollection ? 1 : 0)
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let flags = try reader.read(UInt8.self, "flags")
        hasGaps = flags & 1 != 0
        isFirst = try reader.read(UInt8.self, "first poll") != 0
        for _ in 0..<(try reader.read(UInt32.self, "strata")) {
            guard let usage = Usage(rawValue: try reader.read(UInt8.self, "usage")) else {
                throw DecodingFailure(what: "usage", offset: reader.offset - 1)
            }
            var stratum = Stratum(
                usage: usage, command: try reader.readText("command"),
                count: try reader.readQuantity("request count"))
            for _ in 0..<(try reader.read(UInt32.self, "requests")) {
                var names: [[UInt8]] = []
                for _ in 0..<(try reader.read(UInt8.self, "keys")) {
                    names.append(try reader.readSized("key"))
                }
                stratum.requests.append(names)
            }
            strata.append(stratum)
        }
        for _ in 0..<(try reader.read(UInt16.self, "scans")) {
            scans.append(try Self.scan(from: &reader))
        }
        if flags & 2 != 0 { try readCosts(from: &reader) }
    }

    private mutating func readCosts(from reader: inout ByteReader) throws(DecodingFailure) {
        for index in strata.indices {
            for _ in 0..<(try reader.read(UInt32.self, "widths")) {
                strata[index].widths.append(Int(try reader.read(UInt32.self, "width")))
            }
        }
        for _ in 0..<(try reader.read(UInt32.self, "cached calls")) {
            let script = try reader.readSized("script")
            let library = try reader.readText("library")
            let command = try reader.readText("command")
            let hasStart = try reader.read(UInt8.self, "kind of pattern") != 0
            cachedCalls.append(
                CachedCall(
                    script: script, library: library.isEmpty ? nil : library, command: command,
                    start: hasStart ? try reader.readSized("pattern") : nil))
        }
        for _ in 0..<(try reader.read(UInt32.self, "scripts")) {
            ranScripts.append(try reader.readSized("script"))
        }
    }

    private static func scan(from reader: inout ByteReader) throws(DecodingFailure) -> Scan {
        let first = try reader.read(UInt16.self, "first slot")
        let last = try reader.read(UInt16.self, "last slot")
        guard first <= last else {
            throw DecodingFailure(what: "last slot", offset: reader.offset - 2)
        }
        var scan = Scan()
        scan.slots = first...last
        scan.keyCount = try reader.readQuantity("key count")
        scan.byteCount = try reader.readQuantity("database size")
        scan.offset = try reader.readQuantity("scan offset")
        scan.visitedCount = try reader.readQuantity("visited keys")
        scan.isLast = try reader.read(UInt8.self, "end of scan") != 0
        for _ in 0..<(try reader.read(UInt32.self, "stored keys")) {
            scan.keys.append(
                StoredKey(
                    name: try reader.readSized("key"),
                    byteCount: try reader.readQuantity("key size"),
                    weight: Int(try reader.read(UInt8.self, "weight")),
                    isCollection: try reader.read(UInt8.self, "type") != 0))
        }
        return scan
    }
}

/// The answers to an observer's polls that have arrived since it last collected them.
package struct KeySampleAnswers: Sendable {
    /// What the observer asks of all nodes and proxies as it collects.
    package enum Poll: Sendable {
        case next
        /// Also closes their windows.
        case last
        case nothing
    }

    /// The encoded ``KeySamples`` of each peer's event loops; `nil` if it could not be asked or did not answer.
    package var parts: [(peer: NodeID, bytes: [UInt8]?)] = []
    package var pendingCount = 0

    package init() {}
}
