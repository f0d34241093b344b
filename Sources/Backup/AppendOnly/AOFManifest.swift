import EventLoop
import Glibc
import Primitives
import RESP

/// The list of a multi-part AOF's files.
///
/// ```
/// file appendonly.aof.2.base.rdb seq 2 type b
/// file appendonly.aof.2.incr.aof seq 2 type i
/// ```
package struct AOFManifest {
    package static let suffix = ".manifest"
    /// Redis and Valkey refuse to start on a manifest with this line, and print it.
    private static let fence =
        "Martlet has newer data than this AOF. Run martlet hand-back, or delete this line to load the older data."
    /// Redis drops comments when it adds an incremental file, which it does before its first write.
    private static let handBackMark = "# Written by martlet hand-back"

    package let path: String
    /// The base file, if any, and then the incremental files.
    private(set) var names: [String] = []
    /// Whether a node has taken the data over: see ``addFence()``.
    package private(set) var isFenced = false
    /// Whether no Redis has used the AOF since a hand-back wrote it.
    package private(set) var isUnused = false

    init(_ path: String) throws(BackupFailure) {
        try self.init(
            path, contents: onDisk { () throws(SystemError) in try FileSystem.read(path) })
    }

    init(_ path: String, contents: [UInt8]) throws(BackupFailure) {
        self.path = path
        var (hasBase, hasMark, lastSequence) = (false, false, 0)
        let lines = contents.split(separator: 0x0A, omittingEmptySubsequences: false)
        for (index, line) in lines.enumerated() where !line.isEmpty {
            if line.elementsEqual(Self.fence.utf8) {
                isFenced = true
            } else if line.first == UInt8(ascii: "#") {
                hasMark = hasMark || line.elementsEqual(Self.handBackMark.utf8)
            } else {
                switch Self.entry(Array(line)) {
                case (let name, _, "b")? where !hasBase:
                    names.insert(name, at: 0)
                    hasBase = true
                case (let name, let sequence, "i")? where sequence > lastSequence:
                    names.append(name)
                    lastSequence = sequence
                // A rewrite has replaced this file.
                case (_, _, "h")?: break
                default: throw .badImport("\(path) is corrupt in line \(index + 1)")
                }
            }
        }
        guard !names.isEmpty else { throw .badImport("\(path) is corrupt: it lists no file") }
        isUnused = hasMark && lastSequence == 0
    }

    /// The manifest of an AOF that consists of one RDB file.
    package static func contents(handingBack base: String) -> [UInt8] {
        let escaped = base.map { "\"\\".contains($0) ? "\\\($0)" : "\($0)" }.joined()
        return Array("\(handBackMark)\nfile \"\(escaped)\" seq 1 type b\n".utf8)
    }

    /// Keeps Redis from serving the AOF, which is about to become stale. It appends in place, so that the file keeps its owner.
    package func addFence() throws(BackupFailure) {
        guard !isFenced else { return }
        try onDisk { () throws(SystemError) in
            let contents = try FileSystem.read(path)
            let file = try File(path, O_WRONLY)
            let line = (contents.last == 0x0A ? "" : "\n") + Self.fence + "\n"
            try file.write(Array(line.utf8), at: contents.count)
            try file.sync()
        }
    }

    private static func entry(_ line: [UInt8]) -> (name: String, sequence: Int, type: String)? {
        guard let split = try? InlineCommand.split(line.span), split.count.isMultiple(of: 2)
        else { return nil }
        let words = split.map { String(decoding: $0, as: UTF8.self) }
        func value(_ key: String) -> String? {
            stride(from: 0, to: words.count, by: 2).first { words[$0].lowercased() == key }
                .map { words[$0 + 1] }
        }
        guard let name = value("file"), !name.utf8.contains(UInt8(ascii: "/")),
            let sequence = value("seq").flatMap({ Int($0) }), let type = value("type")
        else { return nil }
        return (name, sequence, type)
    }
}
