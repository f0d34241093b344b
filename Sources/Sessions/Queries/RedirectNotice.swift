import Primitives

/// Invalidations for a `CLIENT TRACKING … REDIRECT` target on another node or proxy.
///
/// Each event loop sends a numbered stream per target, with empty notices as heartbeats. After a gap or silence the target drops its whole
/// cache. A sender that gets no answers gives up earlier, by disconnecting its tracking clients, so nothing is cached after that.
package struct RedirectNotice: Sendable {
    package let target: UInt64
    /// 0 only asks whether the target exists.
    package var stream: UInt64 = 0
    package var number: UInt64 = 0
    /// `nil`: all.
    package var keys: [[UInt8]]? = []

    package init(target: UInt64) { self.target = target }

    package func encode(into bytes: inout [UInt8]) {
        for word in [target, stream, number] { bytes.append(littleEndian: word) }
        bytes.append(keys == nil ? 0 : 1)
        for key in keys ?? [] { bytes.append(sized: key) }
    }

    /// Reads to the end.
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        target = try reader.read(UInt64.self, "client ID")
        stream = try reader.read(UInt64.self, "stream")
        number = try reader.read(UInt64.self, "notice number")
        if try reader.read(UInt8.self, "scope") == 0 { keys = nil }
        while !reader.isAtEnd {
            let key = try reader.readSized("key")
            keys?.append(key)
        }
    }
}
