/// A CPU architecture. Some Lua arithmetic differs between them, so replicas that run a script would diverge.
///
/// The numbers go over the wire: append only.
package enum Architecture: UInt8, Sendable, CustomStringConvertible {
    case amd64 = 1
    case arm64 = 2

    #if arch(x86_64)
        static let current: Architecture? = .amd64
    #elseif arch(arm64)
        static let current: Architecture? = .arm64
    #else
        static let current: Architecture? = nil
    #endif

    package var description: String {
        switch self {
        case .amd64: "x86-64"
        case .arm64: "arm64"
        }
    }
}
