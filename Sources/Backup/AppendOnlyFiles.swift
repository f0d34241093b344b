import EventLoop
import Glibc

/// Recognizes the multi-part AOF of Redis 7 and later: `NAME.manifest`, `NAME.N.base.rdb` and `NAME.N.incr.aof` in one directory.
package enum AppendOnlyFiles {
    package static let advice =
        "Start Redis on the AOF, then import that server as redis://host:port, or the file that 'redis-cli --rdb dump.rdb' writes"

    /// Refuses a directory, and a base file that has later writes beside it.
    static func check(_ path: String) throws(BackupFailure) {
        if let names = try? FileSystem.names(in: path) {
            guard names.contains(where: { $0.hasSuffix(".incr.aof") || $0 == "appendonlydir" })
            else { throw .file("\(path) is a directory: name an RDB file") }
            throw .badImport(
                "\(path) is a directory with an AOF, which can't be imported. \(advice)")
        }
        let start = path.lastIndex(of: "/").map { path.index(after: $0) } ?? path.startIndex
        guard let stem = stem(of: String(path[start...]), suffix: ".base.rdb") else { return }
        let directory = String(path[..<start])
        for name in (try? FileSystem.names(in: directory + ".")) ?? []
        where Self.stem(of: name, suffix: ".incr.aof") == stem && !isEmpty(directory + name) {
            throw .badImport(
                "\(path) is only the base file of an AOF: it lacks the later writes in \(name). \(advice)"
            )
        }
    }

    /// The name without its sequence number and suffix; `nil` if it has another suffix.
    private static func stem(of name: String, suffix: String) -> Substring? {
        guard name.hasSuffix(suffix) else { return nil }
        return name.dropLast(suffix.count).lastIndex(of: ".").map { name[..<$0] }
    }

    private static func isEmpty(_ path: String) -> Bool {
        do throws(SystemError) {
            let file = try File(path, O_RDONLY | O_NONBLOCK)
            return try file.byteCount() == 0
        } catch {
            return false
        }
    }
}
