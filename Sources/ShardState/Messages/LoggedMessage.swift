import Commands
import Primitives

/// A message that a transaction or a script has published.
package struct LoggedMessage: Sendable {
    package let kind: TopicKind
    package let channel: [UInt8]
    package let text: [UInt8]
    /// What its request's messages, up to and including this one, add to the ``MessageOutbox``.
    package var outboxByteCount = 0

    /// The slot of its channel's owner, from ``FeatureVersion/channelHub`` on.
    package var slot: SlotID {
        kind == .channel ? ChannelOwners.hubSlot : SlotID(key: channel.span)
    }

    /// Its size in the outbox, with an allowance for headers.
    package var byteCount: Int { 32 + channel.count + text.count }
}

/// ```
/// UInt8 kind · UInt32 bytes of the channel · channel · UInt32 bytes of the text · text
/// ```
extension LoggedMessage {
    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        guard let kind = TopicKind(rawValue: try reader.read(UInt8.self, "channel kind")),
            kind == .channel || kind == .shardChannel
        else { throw DecodingFailure(what: "channel kind", offset: reader.offset) }
        self.kind = kind
        channel = try reader.readSized("channel")
        text = try reader.readSized("message")
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(kind.rawValue)
        bytes.append(sized: channel)
        bytes.append(sized: text)
    }
}
