import EventLoop
import Glibc

/// The files of an AOF: a single one up to Redis 6, and from Redis 7 on a directory whose ``AOFManifest`` lists them.
package struct AppendOnlyFiles {
    /// In the order of the replay.
    package let parts: [String]
    /// `nil` for a single file.
    package let manifest: AOFManifest?
    /// Whether the last file may end inside a command or a transaction, as with `aof-load-truncated yes`.
    package var allowsTruncation = true

    /// - Parameters:
    ///   - path: A single file, a manifest, or the directory of one.
    ///   - name: Redis's `appendfilename`, which selects the manifest in a directory. `nil` accepts any, if there is only one.
    /// - Throws: What is wrong with the manifest.
    package init(_ path: String, name: String?) throws(BackupFailure) {
        var manifestPath = path
        if let names = try? FileSystem.names(in: path) {
            let suffix = AOFManifest.suffix
            let found = names.filter { file in
                name.map { file == $0 + suffix }
                    ?? (file.hasSuffix(suffix) && !file.hasPrefix("temp-"))
            }
            guard found.count == 1 else {
                throw .badImport(
                    found.isEmpty
                        ? "\(path) has no AOF manifest (\(name ?? "*")\(suffix))"
                        : "\(path) has several AOF manifests: name one of them")
            }
            manifestPath = path + "/" + found[0]
        } else if !path.hasSuffix(AOFManifest.suffix) {
            (parts, manifest) = ([path], nil)
            return
        }
        let manifest = try AOFManifest(manifestPath)
        let directory = Self.split(manifestPath).directory
        (parts, self.manifest) = (manifest.names.map { directory + $0 }, manifest)
    }

    /// The AOF that a user has named; `nil` for any other file.
    ///
    /// - Throws: A refusal of one part of an AOF, which would silently lack the other parts' writes.
    static func named(_ path: String) throws(BackupFailure) -> Self? {
        if let names = try? FileSystem.names(in: path) {
            if names.contains(where: { $0.hasSuffix(AOFManifest.suffix) }) {
                return try Self(path, name: nil)
            }
            let text = "\(path) is a directory without an AOF manifest"
            guard names.contains("appendonlydir") else { throw .file("\(text): name an RDB file") }
            throw .badImport("\(text): name \(path)/appendonlydir, or an RDB file")
        }
        let (directory, name) = split(path)
        let hasLaterWrites = stem(of: name, suffix: ".base.rdb").map { base in
            ((try? FileSystem.names(in: directory + ".")) ?? []).contains {
                stem(of: $0, suffix: ".incr.aof") == base && !head(of: directory + $0).isEmpty
            }
        }
        if hasLaterWrites == true || name.hasSuffix(".base.aof") || name.hasSuffix(".incr.aof") {
            throw .badImport("\(path) is only one part of an AOF: name its directory")
        }
        let beginsWithCommand = ["*", "#TS:"].contains { head(of: path).starts(with: $0.utf8) }
        return beginsWithCommand || name.hasSuffix(".aof") || name.hasSuffix(AOFManifest.suffix)
            ? try Self(path, name: nil) : nil
    }

    /// The directory is empty or ends in a slash.
    private static func split(_ path: String) -> (directory: String, name: String) {
        let start = path.lastIndex(of: "/").map { path.index(after: $0) } ?? path.startIndex
        return (String(path[..<start]), String(path[start...]))
    }

    /// The name without its sequence number and suffix; `nil` if it has another suffix.
    private static func stem(of name: String, suffix: String) -> Substring? {
        guard name.hasSuffix(suffix) else { return nil }
        return name.dropLast(suffix.count).lastIndex(of: ".").map { name[..<$0] }
    }

    /// Empty for an unreadable file.
    private static func head(of path: String) -> [UInt8] {
        (try? File(path, O_RDONLY | O_NONBLOCK).read(4, at: 0)) ?? []
    }
}
