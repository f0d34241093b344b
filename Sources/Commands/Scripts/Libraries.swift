import Lua
import Primitives

/// All libraries of functions. The first shard decides on each change, and the others take over its newest version.
package struct Libraries: Sendable {
    static let byteLimit = 8 << 20
    /// What a library or a function counts for beside its texts.
    private static let overheadByteCount = 256
    /// In a payload of `FUNCTION DUMP`, in front of each library.
    private static let opcode: UInt8 = 245

    /// Grows with each change; 0 before the first.
    package private(set) var version: UInt64 = 0
    private(set) var all = SortedMap<String, Library>()
    /// By their names in lower case.
    private var functions = SortedMap<String, (source: LuaSource, index: Int, flags: UInt8)>()
    private(set) var byteCount = 0

    package init() {}

    package var count: Int { all.count }
    package var functionCount: Int { functions.count }

    func function(named name: Span<UInt8>) -> (source: LuaSource, index: Int, flags: UInt8)? {
        functions[Self.key(name)]
    }

    private static func key(_ name: Span<UInt8>) -> String {
        var bytes = [UInt8](copying: name)
        for index in bytes.indices where bytes[index] &- UInt8(ascii: "A") < 26 {
            bytes[index] |= 0x20
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    // MARK: Changes

    /// Puts others in the place of these. The version is at least the time in microseconds, so that it is greater even than
    /// that of a state which the first shard has lost.
    mutating func replace(by libraries: SortedMap<String, Library>, now: Int64) throws(CommandError)
    {
        self = try Libraries(libraries, version: max(version + 1, UInt64(max(0, now)) * 1000))
    }

    private init(_ libraries: SortedMap<String, Library>, version: UInt64) throws(CommandError) {
        self.version = version
        all = libraries
        var named: [(key: String, library: Library, index: Int)] = []
        for library in libraries.values {
            byteCount += library.source.text.count + Self.overheadByteCount
            for (index, function) in library.functions.enumerated() {
                byteCount +=
                    function.name.count + (function.description?.count ?? 0)
                    + Self.overheadByteCount
                named.append((Self.key(function.name.span), library, index))
            }
        }
        guard byteCount <= Self.byteLimit else { throw .tooManyLibraries }
        for (key, library, index) in named.sorted(by: { $0.key < $1.key }) {
            let function = library.functions[index]
            guard functions[key] == nil else {
                throw CommandError(
                    "ERR Function \(String(decoding: function.name, as: UTF8.self)) already exists")
            }
            functions[key] = (library.source, index, function.flags)
        }
    }

    // MARK: In snapshots, and between shards

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: version)
        bytes.append(littleEndian: UInt32(all.count))
        for library in all.values { library.encode(into: &bytes) }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let version = try reader.read(UInt64.self, "version of the libraries")
        var all = SortedMap<String, Library>()
        for _ in 0..<(try reader.read(UInt32.self, "count of libraries")) {
            let library = try Library(reading: &reader)
            all[library.name] = library
        }
        guard version < 1 << 63, let libraries = try? Libraries(all, version: version) else {
            throw DecodingFailure(what: "libraries", offset: reader.offset)
        }
        self = libraries
    }

    // MARK: In Redis's format

    /// What `FUNCTION DUMP` answers.
    package var payload: [UInt8] {
        var writer = RDBWriter(byteLimit: .max)
        for library in all.values {
            writer.byte(Self.opcode)
            writer.string(library.source.text.span)
        }
        var bytes = Array(writer.bytes.dropFirst())
        bytes.appendFooter(version: 10)
        return bytes
    }

    /// The texts of the libraries in such a payload.
    static func texts(in payload: Span<UInt8>) throws(CommandError) -> RDBStrings {
        guard payload.count <= 2 * byteLimit else { throw .tooManyLibraries }
        _ = try RDBFooter.check(payload, verifiesChecksum: true)
        var reader = RDBReader(payload.extracting(droppingLast: RDBFooter.byteCount))
        var texts = RDBStrings(byteLimit: byteLimit)
        while !reader.isAtEnd {
            guard reader.skip(if: opcode) else {
                throw CommandError("ERR given type is not a function")
            }
            _ = try reader.string(into: &texts)
        }
        return texts
    }
}

extension CommandError {
    static let tooManyLibraries = CommandError(
        "ERR all libraries together may have \(Libraries.byteLimit >> 20) MiB: delete some with "
            + "FUNCTION DELETE")
}
