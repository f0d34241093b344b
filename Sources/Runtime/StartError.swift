package import EventLoop
package import Primitives

/// Why a node doesn't start. Nothing was changed that a later start would miss.
package enum StartError: Error, Equatable, Sendable {
    /// Another process runs on the data directory; its id, if it could be read.
    case directoryInUse(path: String, process: Int32?)
    /// The data directory can't be made, read or written.
    case directoryUnusable(path: String, SystemError)
    /// A listener can't be opened since the address is taken.
    case portTaken(listener: String, Address)
    /// A listener can't be opened for another reason.
    case listenerRefused(listener: String, Address, SystemError)
    /// The Unix socket can't be opened.
    case socketRefused(path: String, SystemError)
    /// The port of a loop would have this number, which is too high.
    case noSuchPort(Int)
    /// A later version of Martlet has written the directory.
    case newerFormat(path: String, String)
    /// What the directory holds can't be trusted.
    case corrupt(path: String, String)
    /// The directory belongs to something else than the configuration says.
    case identity(path: String, String)
    /// A forced recovery has abandoned the node.
    case abandoned(path: String, String)
    /// The process may not have the file descriptors that a node needs for itself.
    case tooFewDescriptors(count: Int, needed: Int)
    /// The system refuses a thread, a timer or the like.
    case system(SystemError)
}

extension StartError {
    /// What to say of a directory that has lost what its node has promised.
    static func lostPromises(_ what: String) -> String {
        "\(what), so this node's votes and log are lost; start the node with an empty data directory to "
            + "join as a new node"
    }
}

extension StartError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .directoryInUse(let path, let process):
            "the data directory \(path) is in use by "
                + (process.map { "process \($0)" } ?? "another process")
        case .directoryUnusable(let path, let error):
            "the data directory \(path) can't be used: \(error)"
        case .portTaken(let listener, let address):
            "the \(listener) listener can't use \(address): another process listens there"
        case .listenerRefused(let listener, let address, let error):
            "the \(listener) listener can't use \(address): \(error.reason)"
        case .socketRefused(let path, let error):
            "the Unix socket \(path) can't be opened: \(error.reason)"
        case .noSuchPort(let port):
            "an event loop would have port \(port), and the highest is 65535: make listen.loop-step smaller"
        case .newerFormat(let path, let text):
            "the data directory \(path) was written by a newer version of Martlet: \(text)"
        case .corrupt(let path, let text):
            "the data directory \(path) is corrupt: \(text)"
        case .identity(let path, let text):
            "the data directory \(path) doesn't match the configuration: \(text)"
        case .abandoned(let path, let text):
            "the data directory \(path) can't be used: \(text)"
        case .tooFewDescriptors(let count, let needed):
            "the file descriptor limit is \(count), and a node needs at least \(needed): raise it (ulimit "
                + "-n, or LimitNOFILE= in systemd)"
        case .system(let error):
            "system error: \(error)"
        }
    }
}
