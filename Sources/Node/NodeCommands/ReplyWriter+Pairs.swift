import RESP

/// Entries of a map.
extension ReplyWriter {
    mutating func pair(_ name: String, _ value: String) {
        bulk(name)
        bulk(value)
    }

    mutating func pair(_ name: String, _ value: some BinaryInteger) {
        bulk(name)
        integer(Int64(value))
    }
}
