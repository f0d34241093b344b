import Consensus
import NodeProtocol
import Primitives

/// Reads the messages of Raft in a frame. One that this release doesn't know costs nothing but itself, if it comes with its
/// length.
package struct RaftMessageReader: Sendable {
    private let body: [UInt8]
    private let isSized: Bool
    private var offset = 0
    /// How many messages could not be read.
    package private(set) var unreadableCount = 0

    /// `frame`: of type ``FrameType/consensus``, ``FrameType/sizedConsensus`` or ``FrameType/datagram``.
    package init(_ frame: PeerFrame) {
        body = frame.body
        isSized = frame.type != .consensus
    }

    /// `keep` copies the payload of an entry of a group.
    package mutating func next(
        keep: (GroupID, Span<UInt8>) -> SharedBytes = { SharedBytes(copying: $1) }
    ) -> RaftMessage? {
        while offset < body.count {
            var end = body.count
            if isSized {
                var reader = ByteReader(body, in: offset..<body.count)
                guard let byteCount = try? reader.read(UInt32.self, "length of a message"),
                    Int(byteCount) <= reader.remainingByteCount
                else {
                    unreadableCount += 1
                    offset = end
                    return nil
                }
                offset = reader.offset
                end = offset + Int(byteCount)
            }
            var reader = ByteReader(body, in: offset..<end)
            var message = try? RaftMessage(reading: &reader, keep: keep)
            if isSized, !reader.isAtEnd {
                switch message?.body {
                case .heartbeat?, .heartbeatResponse?:
                    message?.promiseMilliseconds = (try? reader.read(UInt16.self, "promise")) ?? 0
                    if !reader.isAtEnd {
                        let applied = (try? reader.read(UInt64.self, "applied index")) ?? 0
                        message?.appliedIndex = LogIndex(applied <= Int64.max ? applied : 0)
                    }
                    if !reader.isAtEnd { message?.idleLoop = try? reader.read(UInt8.self, "loop") }
                default: break
                }
            }
            offset = isSized || message == nil ? end : reader.offset
            if let message { return message }
            unreadableCount += 1
        }
        return nil
    }
}

extension RaftMessage {
    /// Appends the message behind its length. It may end in more than an earlier release knows.
    package func encodeSized(into bytes: inout [UInt8]) {
        let start = bytes.count
        bytes.append(littleEndian: UInt32(0))
        encode(into: &bytes)
        if appliedIndex > .zero || idleLoop != nil {
            bytes.append(littleEndian: promiseMilliseconds)
            bytes.append(littleEndian: appliedIndex.rawValue)
            if let idleLoop { bytes.append(idleLoop) }
        } else if promiseMilliseconds > 0 {
            bytes.append(littleEndian: promiseMilliseconds)
        }
        bytes.store(littleEndian: UInt32(bytes.count - start - 4), at: start)
    }
}
