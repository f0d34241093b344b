/// Which replies a connection doesn't get: unwanted ones (`CLIENT REPLY`), and those captured for ``ServerCommands``.
package struct ReplyMuting: Sendable {
    private enum Mode {
        case on
        case off
        /// The command after the present one gets no reply.
        case skipsNext
        /// The next command gets no reply.
        case skips
    }

    private var mode = Mode.on
    /// The numbers of pending replies that the client doesn't want; the last range may be open.
    private var ranges: [Range<UInt64>] = []
    private var capturedRange: Range<UInt64> = 0..<0
    package var capturedReply: [UInt8] = []

    /// Whether the next command gets no reply.
    private(set) var isMuted = false
    /// Whether nothing has to be done between commands.
    package private(set) var isIdle = true

    package init() {}

    /// - Parameter next: The number of the next reply.
    package mutating func turnOn(next: UInt64) {
        mode = .on
        update(next: next)
    }

    package mutating func turnOff(next: UInt64) {
        mode = .off
        update(next: next)
    }

    package mutating func skipNext() {
        guard mode != .off else { return }
        mode = .skipsNext
        isIdle = false
    }

    /// A command has been used.
    ///
    /// - Parameters:
    ///   - head: The number of the oldest pending reply.
    ///   - next: The number of the next reply.
    mutating func commandUsed(head: UInt64, next: UInt64) {
        switch mode {
        case .on, .off: break
        case .skipsNext: mode = .skips
        case .skips: mode = .on
        }
        update(next: next)
        ranges.removeAll { $0.upperBound <= head }
        isIdle = mode == .on && ranges.isEmpty
    }

    /// Whether the client doesn't want the reply with this number.
    func mutes(_ sequence: UInt64) -> Bool { ranges.contains { $0.contains(sequence) } }

    /// Captures the reply that is written or reserved before ``endCapture(next:)``.
    package mutating func beginCapture(next: UInt64) {
        (capturedRange, isMuted, isIdle) = (next..<UInt64.max, true, false)
    }

    package mutating func endCapture(next: UInt64) {
        capturedRange = capturedRange.lowerBound..<next
        isMuted = mode == .off || mode == .skips
    }

    func captures(_ sequence: UInt64) -> Bool { capturedRange.contains(sequence) }

    private mutating func update(next: UInt64) {
        let wasMuted = isMuted
        isMuted = mode == .off || mode == .skips
        isIdle = false
        if isMuted, !wasMuted {
            ranges.append(next..<UInt64.max)
        } else if wasMuted, !isMuted, let last = ranges.popLast(), last.lowerBound < next {
            ranges.append(last.lowerBound..<next)
        }
    }
}
