import Lua
import Primitives
import Telemetry

/// Finds the ``PossibleCalls`` of the scripts and function libraries that shards have stored, whether or not they run.
///
/// Invariant: it reads each source once, and a bounded amount per tick besides one source.
struct CachedScriptReader {
    private static let bytesPerTick = 32 << 10

    private var known = SortedMap<ScriptID, Bool>()
    private var unread: [(source: LuaSource, library: String?)] = []

    var isDone: Bool { unread.isEmpty }

    mutating func add(_ sources: [(source: LuaSource, library: String?)]) {
        for stored in sources where known[stored.source.id] == nil {
            known[stored.source.id] = true
            unread.append(stored)
        }
    }

    /// The calls in the next sources.
    mutating func readNext() -> [KeySamples.CachedCall] {
        var (calls, byteCount): ([KeySamples.CachedCall], Int) = ([], 0)
        while byteCount < Self.bytesPerTick, let (source, library) = unread.popLast() {
            byteCount += source.text.count
            calls += PossibleCalls(in: source.text).all.map {
                KeySamples.CachedCall(
                    script: source.id.digits, library: library, command: $0.command, start: $0.start
                )
            }
        }
        return calls
    }
}
