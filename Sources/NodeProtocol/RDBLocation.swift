/// Where `SAVE` and `BGSAVE` write. It is fixed at startup, so that no client can choose a file.
package struct RDBLocation: Sendable {
    /// An absolute path.
    package let directory: String
    package let name: String

    package init(directory: String, name: String) {
        self.directory = directory
        self.name = name
    }

    package var path: String { directory + (directory.hasSuffix("/") ? "" : "/") + name }
}
