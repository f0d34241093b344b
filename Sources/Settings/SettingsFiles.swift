import Glibc

/// Why a file could not be read, in the system's words.
package struct FileFailure: Error, Equatable, Sendable {
    package var reason: String

    package init(reason: String) {
        self.reason = reason
    }
}

/// How settings reach files: the real ones, or a test's.
package struct SettingsFiles: Sendable {
    private let reader: @Sendable (String) throws(FileFailure) -> String
    let exists: @Sendable (String) -> Bool
    private let home: String?

    /// Files that can only be read, without a home directory.
    package init(_ reader: @escaping @Sendable (String) throws(FileFailure) -> String) {
        self.init(home: nil, exists: { _ in false }, reader)
    }

    private init(
        home: String?, exists: @escaping @Sendable (String) -> Bool,
        _ reader: @escaping @Sendable (String) throws(FileFailure) -> String
    ) {
        self.home = home
        self.exists = exists
        self.reader = reader
    }

    /// Replaces a leading `~` with the home directory, unless the literal path exists: earlier releases put data there.
    func expandingTilde(in path: String) -> String {
        guard path == "~" || path.hasPrefix("~/"), let home, !home.isEmpty, !exists(path) else {
            return path
        }
        return home + path.dropFirst()
    }

    func read(_ path: String) throws(FileFailure) -> String { try reader(path) }

    /// The files of this machine.
    package static let system = SettingsFiles(
        home: unsafe getenv("HOME").map { unsafe String(cString: $0) },
        exists: { unsafe access($0, F_OK) == 0 }
    ) { path throws(FileFailure) in
        guard let text = String(validating: try bytes(of: path), as: UTF8.self) else {
            throw FileFailure(reason: "not UTF-8")
        }
        return text
    }

    /// Reads a configuration file of this machine, which may be a pipe.
    package static func bytes(of path: String) throws(FileFailure) -> [UInt8] {
        let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw FileFailure(reason: unsafe String(cString: strerror(errno)))
        }
        defer { close(descriptor) }
        var content: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = unsafe buffer.withUnsafeMutableBytes { bytes in
                unsafe Glibc.read(descriptor, bytes.baseAddress, bytes.count)
            }
            guard count >= 0 else {
                throw FileFailure(reason: unsafe String(cString: strerror(errno)))
            }
            guard count > 0 else { break }
            content.append(contentsOf: buffer[..<count])
            guard content.count <= maximumByteCount else {
                throw FileFailure(reason: "larger than \(byteText(maximumByteCount))")
            }
        }
        return content
    }

    private static let maximumByteCount = 1 << 20
}
