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
    /// Evaluated scripts of this total weight are within both limits.
    package static let evaluatedWeight = evaluatedLimits.count
    /// A script counts as recently used until scripts of this weight have been used after it. It survives as much again.
    package static let recentWeight = 200

    package static func weight(ofByteCount count: Int) -> Int { 1 + count >> 14 }

    private var entries = SortedMap<ScriptID, Entry>()
    private var loadedByteCount = 0
    private var evaluated: [ScriptID] = []
    private var evaluatedByteCount = 0
    private var hashOfScripts: UInt64 = 0
    package internal(set) var libraries = Libraries() { didSet { inspectLibraries() } }
    /// Whether a function, or a script since the last flush, was among the ``PublishingScripts``. Replicas may differ.
    package private(set) var mayPublish = false
    var lastChange: FunctionChange?
    /// The timestamp of the last `SCRIPT FLUSH` from ``FeatureVersion/longCommands`` on, strictly increasing; 0 if there was none.
    private(set) var flushedAt: Int64 = 0
    /// Scripts that ran as reads so soon after that flush that timestamps can't order them. Not replicated; no write depends on it.
    private var readAfterFlush = SortedMap<ScriptID, Bool>()

    package init() {}

    package var count: Int { entries.count }
    package var isEmpty: Bool { entries.isEmpty && libraries.version == 0 && flushedAt == 0 }
    package var byteCount: Int { loadedByteCount + evaluatedByteCount + libraries.byteCount }
    /// 0 while it is empty.
    package var stateHash: UInt64 {
        hashOfScripts ^ libraries.version &* 0x9E37_79B9_7F4A_7C15 ^ UInt64(bitPattern: flushedAt)
    }

    /// The texts that `SCRIPT LOAD` has brought.
    package var loadedTexts: [[UInt8]] {
        entries.values.filter { $0.usedAt == nil }.map(\.script.source.text)
    }

    /// All scripts, and all function libraries with their names.
    package var sources: [(source: LuaSource, library: String?)] {
        entries.values.map { ($0.script.source, nil) }
            + libraries.all.values.map { ($0.source, $0.name) }
    }

    subscript(id: ScriptID) -> Entry? { entries[id] }

    func presence(of id: ScriptID) -> ScriptDelivery.Presence {
        guard let entry = entries[id] else { return readAfterFlush[id] == nil ? .absent : .seen }
        guard let usedAt = entry.usedAt else { return .stored }
        var weight = 0
        for other in entries.values where other.usedAt ?? 0 >= usedAt {
            weight += Self.weight(ofByteCount: other.script.source.text.count)
        }
        return weight <= Self.recentWeight ? .stored : .seen
    }

    /// Whether an evaluated script is stored, and so far from eviction that its use needn't be recorded.
    package func isRecentlyUsed(_ script: Script) -> Bool {
        // An upper bound of the evaluated scripts' total weight.
        guard evaluated.count + evaluatedByteCount >> 14 > Self.recentWeight else {
            return entries.index(of: script.source.id) != nil
        }
        return presence(of: script.source.id) == .stored
    }

    // MARK: Changes

    /// Records that a read, which can't store its script, has run one.
    package mutating func noteRead(of script: Script, present: Int64) {
        guard present - flushedAt < ScriptDelivery.flushSpreadMilliseconds,
            readAfterFlush.count < Self.evaluatedLimits.count
        else { return }
        readAfterFlush[script.source.id] = true
    }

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

    mutating func removeScripts(at time: Int64?) {
        let kept = (libraries, time.map { max($0, flushedAt + 1) } ?? 0)
        self = ScriptStore()
        (libraries, flushedAt) = kept
    }

    private mutating func inspectLibraries() {
        for library in libraries.all.values { inspect(library.source.text) }
    }

    private mutating func inspect(_ text: [UInt8]) {
        if !mayPublish { mayPublish = PublishingScripts.isNamed(in: text.span) }
    }

    private mutating func add(_ entry: Entry) {
        inspect(entry.script.source.text)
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
    /// then the libraries; then ``flushedAt`` as a `UInt64`, unless it is 0 and nothing follows.
    package func encode(into bytes: inout [UInt8], isFollowed: Bool = false) {
        bytes.append(littleEndian: UInt32(entries.count))
        for entry in entries.values {
            bytes.append(littleEndian: entry.usedAt.map { $0 + 1 } ?? 0)
            bytes.append(sized: entry.script.source.text)
        }
        libraries.encode(into: &bytes)
        if flushedAt != 0 || isFollowed {
            bytes.append(littleEndian: UInt64(bitPattern: flushedAt))
        }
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
        inspectLibraries()
        guard !reader.isAtEnd else { return }
        let time = try reader.read(UInt64.self, "time of SCRIPT FLUSH")
        guard time < 1 << 62, time > 0 || !reader.isAtEnd else {
            throw DecodingFailure(what: "time of SCRIPT FLUSH", offset: reader.offset)
        }
        flushedAt = Int64(time)
    }
}
