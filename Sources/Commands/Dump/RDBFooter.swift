import Primitives

/// The version and the checksum that end a payload of `DUMP` or `FUNCTION DUMP`.
package enum RDBFooter {
    package static let byteCount = 10

    /// - Returns: The payload's version.
    package static func check(
        _ payload: Span<UInt8>, verifiesChecksum: Bool
    ) throws(CommandError) -> UInt16 {
        guard payload.count >= byteCount else { throw .wrongFooter }
        var footer = RDBReader(payload.extracting(last: byteCount))
        let (version, checksum) = (UInt16(try footer.littleEndian(2)), try footer.littleEndian(8))
        guard RDBType.knows(version: version),
            !verifiesChecksum || checksum == crc64(payload.extracting(droppingLast: 8))
        else { throw .wrongFooter }
        return version
    }
}

extension CommandError {
    fileprivate static let wrongFooter = CommandError(
        "ERR DUMP payload version or checksum are wrong")
}
