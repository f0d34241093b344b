package import NodeProtocol
import Primitives

/// Frames on a peer link, once its handshake is over.
///
/// ```
/// | byte count of type and body, u32 | CRC-32C of type and body, u32 | type, u8 | body |
/// ```
/// On a link with a ``LinkCipher`` the checksum is 0, and isn't looked at.
package enum FrameCoding {
    static let headerByteCount = 8
    /// The most bytes of a frame's type and body: the largest write with room to spare.
    package static let byteLimit = 128 << 20

    /// Appends `frame` as it is sent.
    package static func append(
        _ frame: PeerFrame, isEncrypted: Bool = false, to bytes: inout [UInt8]
    ) {
        append(headerOf: frame, isEncrypted: isEncrypted, then: frame.body.span, to: &bytes)
    }

    /// Appends what comes before the frame's body, and `rest`.
    static func append(
        headerOf frame: PeerFrame, isEncrypted: Bool, then rest: Span<UInt8>,
        to bytes: inout [UInt8]
    ) {
        precondition(frame.body.count < byteLimit, "a frame of \(frame.body.count) bytes")
        let crc =
            isEncrypted
            ? 0
            : crc32c(
                frame.body.span, continuing: crc32c([frame.type.rawValue].span))
        bytes.append(addingCapacity: headerByteCount + 1 + rest.count) { output in
            output.append(littleEndian: UInt32(frame.body.count + 1))
            output.append(littleEndian: crc)
            output.append(frame.type.rawValue)
            if !rest.isEmpty { output.append(copying: rest) }
        }
    }
}

/// What came over a link is no frame: the connection can't be used any more.
package enum FrameFailure: Error, Equatable, Sendable {
    case badLength(Int)
    case badChecksum
    /// A record of an encrypted link is not the next one of the other end.
    case forged

    var text: String {
        switch self {
        case .badLength(let byteCount): "it sent a frame of \(byteCount) bytes"
        case .badChecksum: "it sent a frame whose checksum is wrong"
        case .forged: "message authentication failed"
        }
    }
}

/// Cuts the bytes of a link into frames.
package struct FrameDecoder: Sendable {
    /// The beginning of a frame that isn't whole yet.
    private var partial: [UInt8] = []
    /// How many frames of an unknown type were skipped: later versions may have more types.
    package private(set) var unknownCount = 0

    private let isEncrypted: Bool

    package init(isEncrypted: Bool = false) { self.isEncrypted = isEncrypted }

    /// Appends the frames that `bytes` complete.
    ///
    /// - Parameters:
    ///   - bytes: The next part of what the peer sent.
    ///   - frames: Appended to.
    /// - Throws: ``FrameFailure``; the frames before it have been appended.
    package mutating func receive(_ bytes: Span<UInt8>, into frames: inout [PeerFrame])
        throws(FrameFailure)
    {
        guard !partial.isEmpty else {
            let used = try decode(bytes, into: &frames)
            partial.append(copying: bytes.extracting(used...))
            return
        }
        // Only as much as the frame at hand needs is copied; what follows is read where it is.
        var rest = bytes
        if partial.count < FrameCoding.headerByteCount {
            take(FrameCoding.headerByteCount - partial.count, of: &rest)
            guard partial.count == FrameCoding.headerByteCount else { return }
        }
        let byteCount = FrameCoding.headerByteCount + (try Self.byteCount(of: partial.span))
        partial.reserveCapacity(byteCount)
        take(byteCount - partial.count, of: &rest)
        guard partial.count == byteCount else { return }
        try takePartial(into: &frames)
        let used = try decode(rest, into: &frames)
        partial.append(copying: rest.extracting(used...))
    }

    /// Makes a frame of what has come in pieces, without another copy: it may be long.
    private mutating func takePartial(into frames: inout [PeerFrame]) throws(FrameFailure) {
        var whole: [UInt8] = []
        swap(&whole, &partial)
        let content = FrameCoding.headerByteCount
        guard
            isEncrypted
                || crc32c(whole.span.extracting(content...)) == whole.span.littleEndianWord(at: 4)
        else { throw .badChecksum }
        let type = FrameType(rawValue: whole[content])
        whole.removeFirst(content + 1)
        if let type {
            frames.append(PeerFrame(type: type, body: whole))
        } else {
            unknownCount += 1
        }
    }

    private mutating func take(_ byteCount: Int, of rest: inout Span<UInt8>) {
        let taken = min(byteCount, rest.count)
        partial.append(copying: rest.extracting(..<taken))
        rest = rest.extracting(taken...)
    }

    /// The whole frames at the start of `bytes`, and how many bytes they are.
    private mutating func decode(_ bytes: Span<UInt8>, into frames: inout [PeerFrame])
        throws(FrameFailure) -> Int
    {
        var offset = 0
        while bytes.count - offset >= FrameCoding.headerByteCount {
            let header = bytes.extracting(offset..<offset + FrameCoding.headerByteCount)
            let start = offset + FrameCoding.headerByteCount
            let end = start + (try Self.byteCount(of: header))
            guard end <= bytes.count else { break }
            let content = bytes.extracting(start..<end)
            guard isEncrypted || crc32c(content) == header.littleEndianWord(at: 4) else {
                throw .badChecksum
            }
            if let type = FrameType(rawValue: content[0]) {
                frames.append(
                    PeerFrame(type: type, body: [UInt8](copying: content.extracting(1...))))
            } else {
                unknownCount += 1
            }
            offset = end
        }
        return offset
    }

    private static func byteCount(of header: Span<UInt8>) throws(FrameFailure) -> Int {
        let byteCount = Int(header.littleEndianWord(at: 0))
        guard byteCount >= 1, byteCount <= FrameCoding.byteLimit else {
            throw .badLength(byteCount)
        }
        return byteCount
    }
}
