import Glibc
import Primitives

/// Predicts for `serve --check` whether the node can write its files. Creates nothing.
///
/// The results are warnings, because the node may run as another user, or its service may create the directories.
enum PathCheck {
    static func warnings(for settings: NodeSettings) -> [String] {
        [
            ("node.data-dir", Optional(settings.dataDirectory), true),
            ("log.file", settings.logFile, false),
        ].compactMap { (key: String, path: String?, isDirectory: Bool) -> String? in
            guard let path, let code = error(writing: path, isDirectory: isDirectory) else {
                return nil
            }
            let reason = unsafe String(cString: strerror(code))
            return "\(key): \(path) can't be written (\(reason)), so the node would not start"
        }
    }

    /// The expected `errno`. Missing parents are created for a directory, but not for a file.
    private static func error(writing path: String, isDirectory: Bool) -> Int32? {
        var facts = stat()
        if unsafe stat(path, &facts) == 0 {
            guard (facts.st_mode & S_IFMT == S_IFDIR) == isDirectory else {
                return isDirectory ? ENOTDIR : EISDIR
            }
            return accessError(path)
        }
        let code = errno
        let parent =
            path.lastIndex(of: "/").map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        guard code == ENOENT, parent != path else { return code }
        return isDirectory ? error(writing: parent, isDirectory: true) : accessError(parent)
    }

    private static func accessError(_ path: String) -> Int32? {
        unsafe access(path, W_OK) == 0 ? nil : errno
    }
}
