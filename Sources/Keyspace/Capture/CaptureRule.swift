import Primitives

/// What `STREAM.SET … CAPTURE` sets: which keyspace events a stream receives (docs/internals/capture.md).
package struct CaptureRule: Equatable, Sendable {
    package static var largestValueByteLimit: Int { 16 << 20 }
    /// The event that says that earlier ones may be missing, or undone. Its key is the prefix.
    package static var gapEvent: StaticString { "capture-gap" }

    package var prefix: [UInt8]
    /// The raw value of an `EventClasses`.
    package var eventClasses: UInt16
    /// Up to which ``CapturedValue/size`` an event includes the value; 0: it never does.
    package var valueByteLimit: Int

    package init(prefix: [UInt8], eventClasses: UInt16, valueByteLimit: Int) {
        self.prefix = prefix
        self.eventClasses = eventClasses
        self.valueByteLimit = valueByteLimit
    }

    /// Whether every key with the prefix has the hash slot of `key`, so that no split separates them.
    package func sharesSlot(with key: Span<UInt8>) -> Bool {
        SlotID.hashTag(of: prefix.span).count < prefix.count
            && SlotID(key: prefix.span) == SlotID(key: key)
    }
}
