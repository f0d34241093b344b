import CLibuv
import Glibc

/// Blocking file operations, each of which does one thing and says what failed.
package enum FileSystem {
    /// The whole file.
    package static func read(_ path: String) throws(SystemError) -> [UInt8] {
        var bytes: [UInt8] = []
        try read(path, into: &bytes)
        return bytes
    }

    /// Replaces the contents of `bytes` by the whole file. Its memory is reused: touching new pages takes
    /// longer than filling old ones.
    package static func read(_ path: String, into bytes: inout [UInt8]) throws(SystemError) {
        let file = try File(path, O_RDONLY)
        let byteCount = try file.byteCount()
        if byteCount == 0 {
            bytes = try readUnsized(file)
        } else if bytes.count < byteCount {
            bytes = []
            bytes = try file.read(byteCount, at: 0)
        } else {
            let done = try file.read(into: &bytes, byteCount: byteCount)
            bytes.removeLast(bytes.count - done)
        }
    }

    /// Files in /proc don't tell their size.
    private static func readUnsized(_ file: borrowing File) throws(SystemError) -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 1 << 20)
        while true {
            let byteCount = uninterrupted {
                unsafe Glibc.read(file.descriptor, &chunk, chunk.count)
            }
            guard byteCount >= 0 else { throw .last("read \(file.path)") }
            guard byteCount > 0 else { return bytes }
            bytes.append(contentsOf: chunk[..<byteCount])
        }
    }

    /// Replaces the file: after a crash it holds either the old bytes or the new ones.
    package static func replace(_ path: String, with bytes: [UInt8]) throws(SystemError) {
        let temporary = path + ".tmp"
        do {
            let file = try File(temporary, O_WRONLY | O_CREAT | O_TRUNC)
            try file.write(bytes, at: 0)
            try file.sync()
        }
        try renameDurably(temporary, to: path)
    }

    /// Does the same with a second file that is kept, so that room for it is needed only once. A file
    /// system that can't exchange two names needs the room each time.
    package static func exchange(_ path: String, with bytes: [UInt8]) throws(SystemError) {
        let other = path + ".tmp"
        let directory = try openDirectory(of: path)
        do {
            let file = try File(other, O_WRONLY | O_CREAT)
            try file.write(bytes, at: 0)
            try file.truncate(bytes.count)
            try file.sync()
        }
        if unsafe martlet_exchange_names(other, path) != 0 { try rename(other, to: path) }
        try directory.sync()
    }

    package static func rename(_ path: String, to newPath: String) throws(SystemError) {
        guard unsafe Glibc.rename(path, newPath) == 0 else {
            throw .last("rename \(path) to \(newPath)")
        }
    }

    /// Renames a file, and makes that durable. Nothing is done when there is no file descriptor for it.
    package static func renameDurably(_ path: String, to newPath: String) throws(SystemError) {
        let directory = try openDirectory(of: newPath)
        try rename(path, to: newPath)
        try directory.sync()
    }

    package static func remove(_ path: String) throws(SystemError) {
        guard unsafe unlink(path) == 0 || errno == ENOENT else { throw .last("remove \(path)") }
    }

    /// Sets a file's modification time to the present.
    package static func touch(_ path: String) throws(SystemError) {
        guard unsafe utimes(path, nil) == 0 else { throw .last("touch \(path)") }
    }

    /// Removes an empty directory.
    package static func removeDirectory(_ path: String) throws(SystemError) {
        guard unsafe rmdir(path) == 0 else { throw .last("remove folder \(path)") }
    }

    /// Writes all of `bytes` to standard output, whatever that is, or fails.
    package static func writeToStandardOutput(_ bytes: [UInt8]) throws(SystemError) {
        let code = unsafe writeAll(bytes.span) { rest, _ in
            unsafe Glibc.write(STDOUT_FILENO, rest.baseAddress, rest.count)
        }
        guard code == 0 else {
            throw SystemError(code: code, operation: "write to standard output")
        }
    }

    /// Whether there is something at `path`.
    ///
    /// - Parameter path: Of a file or directory.
    /// - Returns: Whether it is there; false when the directory that it would be in isn't.
    /// - Throws: Why that can't be told. Whoever took it for missing would begin anew what is there.
    package static func exists(_ path: String) throws(SystemError) -> Bool {
        if unsafe access(path, F_OK) == 0 { return true }
        guard errno == ENOENT || errno == ENOTDIR else { throw .last("look for \(path)") }
        return false
    }

    /// Makes a directory, with those above it; one that is there already is left as it is.
    package static func makeDirectory(_ path: String) throws(SystemError) {
        if unsafe mkdir(path, 0o750) == 0 { return try openDirectory(of: path).sync() }
        let code = errno
        let above = pathOfDirectory(of: path)
        if code == ENOENT, above != path {
            try makeDirectory(above)
            guard unsafe mkdir(path, 0o750) == 0 else { throw .last("make folder \(path)") }
            return try openDirectory(of: path).sync()
        }
        guard code == EEXIST else {
            throw SystemError(code: code, operation: "make folder \(path)")
        }
    }

    /// The names in a directory, sorted.
    package static func names(in path: String) throws(SystemError) -> [String] {
        guard let directory = unsafe opendir(path) else { throw .last("list \(path)") }
        defer { unsafe closedir(directory) }
        var names: [String] = []
        while true {
            // Its end and its failure look alike but for this.
            errno = 0
            guard let entry = unsafe readdir(directory) else {
                guard errno == 0 else { throw .last("list \(path)") }
                return names.sorted()
            }
            let name = unsafe withUnsafePointer(to: &entry.pointee.d_name) { name in
                unsafe name.withMemoryRebound(to: CChar.self, capacity: 256) {
                    unsafe String(cString: $0)
                }
            }
            if name != ".", name != ".." { names.append(name) }
        }
    }

    /// The directory that a file or directory is in; to sync it makes the names in it durable.
    private static func openDirectory(of path: String) throws(SystemError) -> File {
        try File(pathOfDirectory(of: path), O_RDONLY | O_DIRECTORY)
    }

    private static func pathOfDirectory(of path: String) -> String {
        var trimmed = path[...]
        while trimmed.count > 1, trimmed.hasSuffix("/") { trimmed.removeLast() }
        guard let slash = trimmed.lastIndex(of: "/") else { return "." }
        return slash == trimmed.startIndex ? "/" : String(trimmed[..<slash])
    }
}
