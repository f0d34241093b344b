import Commands
import Primitives

/// The memory for the scripts of an entry that has outgrown its ``ScriptTerms/allowance``. The leader logs it in a later entry, for
/// which all replicas wait (docs/internals/scripting.md).
package struct ScriptGrant: Equatable, Sendable {
    /// The entry whose script waits.
    package let index: LogIndex
    /// Replaces the logged ``ScriptTerms/memoryLimit``.
    package let memoryLimit: Int
    /// What was left below `maxmemory` on the fullest node.
    package let freeByteCount: Int

    package init(index: LogIndex, memoryLimit: Int, freeByteCount: Int) {
        self.index = index
        self.memoryLimit = min(memoryLimit, largestQuantity)
        self.freeByteCount = min(freeByteCount, largestQuantity)
    }

    /// Three `UInt64`s.
    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: index.rawValue)
        bytes.append(littleEndian: UInt64(memoryLimit))
        bytes.append(littleEndian: UInt64(freeByteCount))
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        index = LogIndex(try reader.read(UInt64.self, "index of a grant"))
        memoryLimit = try reader.readQuantity("memory limit")
        freeByteCount = try reader.readQuantity("free memory")
    }

    /// What both allow.
    package func limited(by other: ScriptGrant) -> ScriptGrant {
        precondition(index == other.index, "grants for the entries \(index) and \(other.index)")
        return ScriptGrant(
            index: index, memoryLimit: min(memoryLimit, other.memoryLimit),
            freeByteCount: min(freeByteCount, other.freeByteCount))
    }

    /// The terms of the scripts that run under this grant.
    package func terms(replacing logged: ScriptTerms) -> ScriptTerms {
        var terms = logged
        (terms.memoryLimit, terms.allowance) = (memoryLimit, nil)
        return terms
    }
}
