import DequeModule
import EventLoop
import NodeProtocol
import Primitives

/// Frames on their way to a socket.
struct SendQueue {
    /// Short frames lie together. The body of a long one is a piece of its own, and is never copied.
    private var pieces: Deque<[UInt8]> = []
    /// How many bytes of the first piece have left.
    private var sentByteCount = 0
    private var plainByteCount = 0
    /// `nil` on a link to an earlier release.
    let seal: LinkSeal?
    /// Records that the socket has not taken yet, from ``sealedStart`` on.
    private var sealed: [UInt8] = []
    private var sealedStart = 0

    init(seal: LinkSeal? = nil) { self.seal = seal }

    var byteCount: Int { plainByteCount + sealed.count - sealedStart }

    /// Shows the other end which secrets this one has.
    mutating func prove(_ secrets: [ClusterSecret]) { seal?.prove(secrets, into: &sealed) }

    mutating func append(_ frame: PeerFrame) {
        let isLong = frame.body.count > Self.longByteCount
        if pieces.isEmpty || pieces[pieces.count - 1].count > Self.longByteCount {
            pieces.append([])
        }
        let last = pieces.count - 1
        let before = pieces[last].count
        if isLong {
            FrameCoding.append(
                headerOf: frame, isSealed: seal != nil, then: Span(), to: &pieces[last])
        } else {
            FrameCoding.append(frame, isSealed: seal != nil, to: &pieces[last])
        }
        plainByteCount += pieces[last].count - before
        guard isLong else { return }
        pieces.append(frame.body)
        plainByteCount += frame.body.count
    }

    /// Sends as much as the socket takes.
    mutating func flush(to connection: TCPConnection) {
        while sendSealed(to: connection), plainByteCount > 0 {
            let (offered, taken) = handOnFirst(to: connection)
            sentByteCount += taken
            plainByteCount -= taken
            guard taken == offered else { return }
            guard sentByteCount == pieces[0].count else { continue }
            sentByteCount = 0
            if pieces.count == 1, pieces[0].count <= Self.longByteCount {
                // Its memory is used for the next frames.
                pieces[0].removeAll(keepingCapacity: true)
            } else {
                pieces.removeFirst()
            }
        }
    }

    /// Seals or sends the next bytes of the first piece.
    private mutating func handOnFirst(to connection: TCPConnection) -> (offered: Int, taken: Int) {
        let piece = pieces[0]
        let rest = piece.span.extracting(sentByteCount...)
        guard let seal else { return (rest.count, connection.send(rest)) }
        let part = rest.extracting(first: Self.longByteCount)
        seal.seal(part, into: &sealed)
        return (part.count, part.count)
    }

    /// - Returns: Whether no record is left.
    private mutating func sendSealed(to connection: TCPConnection) -> Bool {
        if sealed.isEmpty { return true }
        sealedStart += Self.send(sealed, from: sealedStart, to: connection)
        guard sealedStart == sealed.count else { return false }
        sealed.removeAll(keepingCapacity: true)
        sealedStart = 0
        return true
    }

    private static func send(_ bytes: [UInt8], from start: Int, to connection: TCPConnection) -> Int
    {
        connection.send(bytes.span.extracting(start...))
    }

    private static let longByteCount = 256 << 10
}
