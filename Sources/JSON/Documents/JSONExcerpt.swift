import Primitives

/// Text of a document for a reply. Its size is known before it is copied, so that an oversized reply is never built.
package enum JSONExcerpt {
    case value(Range<Int>)
    case array([Range<Int>], byteCount: Int)
    case copied([UInt8])

    /// Shorter elements are copied at once, because their ranges could take more memory than their text.
    private static var deferredByteCount: Int { 64 }

    init(arrayOf ranges: [Range<Int>], in text: Span<UInt8>) {
        let byteCount = max(2, ranges.reduce(1) { $0 + $1.count + 1 })
        self = .array(ranges, byteCount: byteCount)
        if byteCount < ranges.count * Self.deferredByteCount { self = .copied(copy(from: text)) }
    }

    package var byteCount: Int {
        switch self {
        case .value(let range): range.count
        case .array(_, let byteCount): byteCount
        case .copied(let bytes): bytes.count
        }
    }

    /// `text` is that of the document.
    package func copy(from text: Span<UInt8>) -> [UInt8] {
        switch self {
        case .copied(let bytes): return bytes
        case .value(let range): return [UInt8](copying: text.extracting(range))
        case .array(let ranges, let byteCount):
            var array: [UInt8] = []
            array.reserveCapacity(byteCount)
            array.append(ASCII.openBracket)
            for range in ranges {
                if array.count > 1 { array.append(ASCII.comma) }
                array.append(copying: text.extracting(range))
            }
            array.append(ASCII.closeBracket)
            return array
        }
    }
}
