import Journal

extension DiskRequest {
    /// The request in words, for the log.
    var summary: String {
        switch self {
        case .createSegment(let number, _): "to begin \(WALFile.segment(number))"
        case .recycleSegment(let number, _): "to rename \(WALFile.segment(number))"
        case .write(let number, let offset, let bytes, let sync):
            "to write \(bytes.count) bytes to \(WALFile.segment(number)) at \(offset)"
                + (sync ? " and sync it" : "")
        case .sync(let number): "to sync \(WALFile.segment(number))"
        case .trim(let number, _): "to give back the end of \(WALFile.segment(number))"
        case .writeHead: "to write \(WALFile.head)"
        case .remove(let file): "to remove \(file)"
        }
    }

    var byteCount: Int {
        switch self {
        case .write(_, _, let bytes, _): bytes.count
        // The directory may need another block for the new name.
        case .recycleSegment: 4096
        case .createSegment, .sync, .trim, .writeHead, .remove: 0
        }
    }
}
