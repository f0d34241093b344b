/// How urgent a line of the log is.
package enum LogLevel: UInt8, Comparable, Sendable {
    case debug = 0
    case info = 1
    case warning = 2
    case error = 3

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
