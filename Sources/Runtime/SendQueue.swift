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
    let cipher: LinkCipher?
    /// Records that the socket has not taken yet, from ``encryptedStart`` on.
    private var encrypted: [UInt8] = []
    private var encryptedStart = 0

    init(cipher: LinkCipher? = nil) { self.cipher = cipher }

    var byteCount: Int { plainByteCount + encrypted.count - encryptedStart }

    /// Shows the other end which secrets this one has.
    mutating func prove(_ secrets: [ClusterSecret]) { cipher?.prove(secrets, into: &encrypted) }

    mutating func append(_ frame: PeerFrame) {
        let isLong = frame.body.count > Self.longByteCount
        if pieces.isEmpty || pieces[pieces.count - 1].count > Self.longByteCount {
            pieces.append([])
        }
        let last = pieces.count - 1
        let before = pieces[last].count
        if isLong {
            FrameCoding.append(
                headerOf: frame, isEncrypted: cipher != nil, then: Span(), to: &pieces[last])
        } else {
            FrameCoding.append(frame, isEncrypted: cipher != nil, to: &pieces[last])
        }
        plainByteCount += pieces[last].count - before
        guard isLong else { return }
        pieces.append(frame.body)
        plainByteCount += frame.body.count
    }

    /// Sends as much as the socket takes.
    mutating func flush(to connection: TCPConnection) {
        while sendEncrypted(to: connection), plainByteCount > 0 {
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

    /// Encrypts or sends the next bytes of the first piece.
    private mutating func handOnFirst(to connection: TCPConnection) -> (offered: Int, taken: Int) {
        let piece = pieces[0]
        let rest = piece.span.extracting(sentByteCount...)
        guard let cipher else { return (rest.count, connection.send(rest)) }
        let part = rest.extracting(first: Self.longByteCount)
        cipher.encrypt(part, into: &encrypted)
        return (part.count, part.count)
    }

    /// - Returns: Whether no record is left.
    private mutating func sendEncrypted(to connection: TCPConnection) -> Bool {
        if encrypted.isEmpty { return true }
        encryptedStart += Self.send(encrypted, from: encryptedStart, to: connection)
        guard encryptedStart == encrypted.count else { return false }
        encrypted.removeAll(keepingCapacity: true)
        encryptedStart = 0
        return true
    }

    private static func send(_ bytes: [UInt8], from start: Int, to connection: TCPConnection) -> Int
    {
        connection.send(bytes.span.extracting(start...))
    }

    private static let longByteCount = 256 << 10
}
