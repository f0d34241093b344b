import Keyspace

/// Channels whose subscribers are not disconnected when they may have missed a message.
package struct LossyChannels: Sendable {
    private let patterns: [GlobPattern]

    package init(_ patterns: [String]) {
        self.patterns = patterns.map { Array($0.utf8) }.compactMap { GlobPattern($0.span) }
    }

    /// Whether a channel, or the text of a subscribed pattern, is one of them.
    package func contains(_ name: Span<UInt8>) -> Bool { patterns.contains { $0.matches(name) } }
}
