import Client
import Primitives
import RESP

/// Libraries of functions that an import brings.
extension ClusterCaller {
    /// - Returns: Why the cluster has not taken it.
    func load(_ library: [UInt8], replaces: Bool) throws(BackupFailure) -> String? {
        var command = words(replaces ? "FUNCTION LOAD REPLACE" : "FUNCTION LOAD")
        var attemptCount = 0
        while case .error(let error) = try ask(command + [library], slot: SlotID(0)) {
            attemptCount += 1
            // An earlier import may have loaded it, or this one, whose reply was lost.
            let isLoaded = error.hasSuffix("already exists") ? try has(library) : false
            guard isLoaded || error.hasPrefix("UNCERTAIN"), attemptCount < 10 else {
                return "\(quoted(key: Array(library.prefix { $0 != 0x0A }))): \(error)"
            }
            if isLoaded { command = words("FUNCTION LOAD REPLACE") }
        }
        return nil
    }

    func removeLibrary(named name: [UInt8]) throws(BackupFailure) {
        try send(
            words("FUNCTION DELETE") + [name], slot: SlotID(0), orDone: "ERR Library not found",
            about: "the library \(quoted(key: name))")
        try waitForAll()
    }

    private func has(_ library: [UInt8]) throws(BackupFailure) -> Bool {
        let all = try ask(words("FUNCTION LIST WITHCODE"), slot: SlotID(0)).elements ?? []
        return all.contains { $0.elements?.contains(.bulk(library)) ?? false }
    }
}
