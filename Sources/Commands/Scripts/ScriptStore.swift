import Lua
import Primitives

/// The scripts and functions that a shard knows; part of its replicated state.
///
/// A script of `SCRIPT LOAD` stays until `SCRIPT FLUSH`. Of those that only `EVAL` has brought, the ones used last stay.
package struct ScriptStore: Sendable {
    struct Entry: Sendable {
        let script: Script
        /// The index of the last entry of the log that has run it; `nil` for a loaded one.
        var usedAt: UInt64?

        var byteCount: Int { script.source.text.count + 256 }
        var stateHash: UInt64 { script.source.id.stateHash &+ (usedAt == nil ? 1 : 0) }
    }

    private static let loadedByteLimit = 16 << 20
    private static let evaluatedLimits = (count: 500, byteCount: 8 << 20)

    private var entries = SortedMap<ScriptID, Entry>()
    private var loadedByteCount = 0
    private var evaluated: [ScriptID] = []
    private var evaluatedByteCount = 0
    private var hashOfScripts: UInt64 = 0
    package internal(set) var libraries = Libraries()
    var lastChange: FunctionChange?

    package init() {}

    package var count: Int { entries.count }
    package var isEmpty: Bool { entries.isEmpty && libraries.version == 0 }
    package var byteCount: Int { loadedByteCount + evaluatedByteCount + libraries.byteCount }
    /// 0 while it is empty.
    package var stateHash: UInt64 { hashOfScripts ^ libraries.version &* 0x9E37_79B9_7F4A_7C15 }

    /// The texts that `SCRIPT LOAD` has brought.
    package var loadedTexts: [[UInt8]] {
        entries.values.filter { $0.usedAt == nil }.map(\.script.source.text)
    }

    subscript(id: ScriptID) -> Entry? { entries[id] }

    // MARK: Changes

    mutating func load(_ script: Script) throws(CommandError) {
        let known = entries[script.source.id]
        if let known, known.usedAt == nil { return }
        let entry = Entry(script: known?.script ?? script)
        guard loadedByteCount + entry.byteCount <= Self.loadedByteLimit else {
            throw CommandError(
                "ERR all loaded scripts together may have \(Self.loadedByteLimit >> 20) MiB: pass data "
                    + "as arguments, and remove the scripts with SCRIPT FLUSH")
        }
        if known != nil { removeEvaluated(script.source.id) }
        add(entry)
    }

    /// Keeps a script that isn't loaded, and that the log's entry at `index` runs.
    package mutating func noteUse(of script: Script, at index: UInt64) {
        if let position = entries.index(of: script.source.id) {
            entries[valueAt: position].usedAt = index
            return
        }
        let entry = Entry(script: script, usedAt: index)
        while evaluated.count >= Self.evaluatedLimits.count
            || evaluatedByteCount + entry.byteCount > Self.evaluatedLimits.byteCount,
            let oldest = evaluated.map({ (entries[$0]?.usedAt ?? 0, $0) }).min(by: <)
        {
            removeEvaluated(oldest.1)
        }
        add(entry)
    }

    mutating func removeScripts() {
        let kept = libraries
        self = ScriptStore()
        libraries = kept
    }

    private mutating func add(_ entry: Entry) {
        entries[entry.script.source.id] = entry
        hashOfScripts ^= entry.stateHash
        guard entry.usedAt != nil else { return loadedByteCount += entry.byteCount }
        evaluated.append(entry.script.source.id)
        evaluatedByteCount += entry.byteCount
    }

    private mutating func removeEvaluated(_ id: ScriptID) {
        guard let entry = entries[id] else { return }
        entries[id] = nil
        hashOfScripts ^= entry.stateHash
        evaluated.removeAll { $0 == id }
        evaluatedByteCount -= entry.byteCount
    }

    // MARK: In snapshots

    /// A `UInt32` count; for each script a `UInt64`, 0 if it is loaded and else 1 more than where it was used, and its text;
    /// then the libraries.
    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(entries.count))
        for entry in entries.values {
            bytes.append(littleEndian: entry.usedAt.map { $0 + 1 } ?? 0)
            bytes.append(sized: entry.script.source.text)
        }
        libraries.encode(into: &bytes)
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "count of scripts")) {
            let use = try reader.read(UInt64.self, "use of a script")
            let text = try reader.readSized("script")
            guard let script = try? Script(text.span),
                entries.keys.last.map({ $0 < script.source.id }) ?? true
            else { throw DecodingFailure(what: "script", offset: reader.offset) }
            add(Entry(script: script, usedAt: use == 0 ? nil : use - 1))
        }
        libraries = try Libraries(reading: &reader)
    }
}
