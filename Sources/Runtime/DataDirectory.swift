import EventLoop
import Glibc
import Journal
import NodeProtocol
import Primitives
import Topology

/// A node's data directory, which no other process uses while this object lives. ``NodeFiles`` must list every file.
///
/// ```
/// LOCK             locked; holds the process id
/// layout           "martlet-data 1" and "journals N", a line each
/// identity         the control plane's
/// election-timeout see ``PromiseFile``
/// copy-marker      see ``CopyMarker``
/// liveness         see ``LivenessFile``
/// abandoned        see ``AbandonmentFiles``, also for abandoned-peers
/// declared         see ``MetadataReconciler``
/// commit-marks     see ``Archive``
/// history-start    see ``HistoryStart``
/// crashes          what processes were applying when they died; see ``CrashRecorder``
/// journal-0/       one for each loop
/// journal-0.head   which segment that WAL had reached
/// ```
/// Sendable: the lock's file is opened in `init` and then only unlocked.
final class DataDirectory: Sendable {
    private static let formatName = "martlet-data"
    private static let format = 1
    static let walLimit = 256

    let path: String
    let walCount: Int
    /// What the identity file held; `nil` in a new directory.
    let identity: [UInt8]?
    let startDoubt: StartDoubt?
    /// The nodes that this node's forced recoveries had abandoned when it started.
    let abandonedPeers: [NodeID]
    private let lock: LockFile

    var identityPath: String { path + "/identity" }

    func walPath(_ index: Int) -> String { path + "/journal-\(index)" }

    /// Lets the next process in. At exit, the kernel would first take its time to free this one's memory.
    func unlock() { lock.unlock() }

    /// Opens the directory, or makes it with `walCount` WALs.
    init(path: String, walCount: Int) throws(StartError) {
        self.path = path
        do throws(SystemError) {
            try FileSystem.makeDirectory(path)
        } catch {
            throw .directoryUnusable(path: path, error)
        }
        lock = try LockFile(directory: path)
        abandonedPeers = try Self.readAbandonment(path)
        let isCopy: Bool
        do throws(SystemError) {
            identity =
                try FileSystem.exists(path + "/identity")
                ? try FileSystem.read(path + "/identity") : nil
            isCopy = identity == nil ? false : try CopyMarker(directory: path).isCopied()
        } catch {
            throw .directoryUnusable(path: path, error)
        }
        self.walCount = try Self.readLayout(path, walCount: walCount)
        let known = identity.flatMap { try? NodeIdentity(decoding: $0, clusterName: nil) }
        startDoubt = isCopy ? .copy : known?.mayHavePeers == true ? .restart : nil
        if identity != nil { try Self.checkWALs(path, count: self.walCount) }
        do throws(SystemError) {
            for index in 0..<self.walCount {
                let head = WALDirectory.headPath(path + "/journal-\(index)")
                if identity == nil, try !FileSystem.exists(head) {
                    try FileSystem.replace(head, with: WALHead.beginning.encode())
                }
                try FileSystem.makeDirectory(path + "/journal-\(index)")
                let files = try FileSystem.names(in: path + "/journal-\(index)")
                guard identity != nil || files.isEmpty else {
                    throw SystemError(code: ENOENT, operation: "read \(path)/identity")
                }
            }
        } catch {
            guard identity != nil || error.code != ENOENT else {
                throw .corrupt(
                    path: path, "its journals hold data, but the file identity is missing")
            }
            throw .directoryUnusable(path: path, error)
        }
    }

    /// Refuses the directory of an abandoned node, and otherwise returns the peers that it has abandoned.
    private static func readAbandonment(_ path: String) throws(StartError) -> [NodeID] {
        let files = AbandonmentFiles(directory: path)
        let reason: String?
        let peers: [NodeID]
        do throws(SystemError) {
            (reason, peers) = (try files.reason(), try files.peers())
        } catch {
            throw .directoryUnusable(path: path, error)
        }
        if let reason { throw .abandoned(path: path, reason) }
        return peers
    }

    /// The identity is written after the WALs' directories. So a directory that is missing was lost, and with
    /// it what the node had promised. One too many means that `layout`, which has no checksum, is corrupt: the replicas in
    /// that WAL would start empty on other event loops, and vote.
    private static func checkWALs(_ path: String, count: Int) throws(StartError) {
        for index in 0...count {
            let name = "journal-\(index)"
            do throws(SystemError) {
                if try FileSystem.exists(path + "/" + name) == (index < count) { continue }
            } catch {
                throw .directoryUnusable(path: path, error)
            }
            guard index < count else {
                throw .corrupt(
                    path: path, "the file layout says 'journals \(count)', but \(name) exists")
            }
            throw .corrupt(path: path, StartError.lostPromises("\(name) is missing"))
        }
    }

    /// The number of WALs that the directory has; a new one gets `walCount`.
    private static func readLayout(_ path: String, walCount: Int) throws(StartError) -> Int {
        let file = path + "/layout"
        let bytes: [UInt8]
        do throws(SystemError) {
            guard try FileSystem.exists(file) else {
                let text = "\(formatName) \(format)\njournals \(walCount)\n"
                try FileSystem.replace(file, with: Array(text.utf8))
                return walCount
            }
            bytes = try FileSystem.read(file)
        } catch {
            throw .directoryUnusable(path: path, error)
        }
        let lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
            .map { $0.split(separator: " ") }
        guard lines.count >= 1, lines[0].count == 2, lines[0][0] == formatName,
            let found = Int(lines[0][1])
        else { throw .corrupt(path: path, "the file layout is not one of Martlet's") }
        guard found <= format else {
            throw .newerFormat(
                path: path, "it has format \(found), this version reads up to \(format)")
        }
        guard lines.count >= 2, lines[1].count == 2, lines[1][0] == "journals",
            let count = Int(lines[1][1]), (1...walLimit).contains(count)
        else { throw .corrupt(path: path, "the file layout names no number of journals") }
        return count
    }
}

/// The locked file that says which process has a data directory.
private final class LockFile: Sendable {
    private let file: File

    deinit { unlock() }

    func unlock() { file.unlock() }

    init(directory: String) throws(StartError) {
        let path = directory + "/LOCK"
        do throws(SystemError) {
            file = try File(path, O_RDWR | O_CREAT)
            guard try file.lock() else {
                let text = try FileSystem.read(path)
                let process = String(decoding: text, as: UTF8.self).split(separator: "\n").first
                    .flatMap { Int32($0) }
                throw SystemError(code: EWOULDBLOCK, operation: "\(process ?? 0)")
            }
            // Always as long, so that it needs no room on a full disk.
            let text = Array("\(getpid())\n".utf8)
            let padded = text + Array(repeating: UInt8(ascii: "\n"), count: max(0, 12 - text.count))
            do throws(SystemError) {
                try file.write(padded, at: 0)
            } catch {
                // Only people read it.
                guard error.code == ENOSPC else { throw error }
            }
        } catch {
            guard error.code == EWOULDBLOCK else {
                throw .directoryUnusable(path: directory, error)
            }
            let process = Int32(error.operation) ?? 0
            throw .directoryInUse(path: directory, process: process == 0 ? nil : process)
        }
    }
}
