/// Where an export goes. A shard that restarts overwrites its earlier bytes.
protocol ExportOutput: AnyObject {
    func write(_ bytes: [UInt8], at offset: Int) throws(BackupFailure)
    /// Whether the export can still start over.
    var canRestart: Bool { get }
    /// The bytes before `end` are final.
    func passOn(through end: Int) throws(BackupFailure)
    func finish(at end: Int) throws(BackupFailure)
}

/// A file, or standard output.
final class FileExportOutput: ExportOutput {
    private var output: BackupOutput

    init(_ output: consuming BackupOutput) { self.output = output }

    var canRestart: Bool { output.canRewrite(from: 0) }

    func write(_ bytes: [UInt8], at offset: Int) throws(BackupFailure) {
        try output.write(bytes, at: offset)
    }

    func passOn(through end: Int) throws(BackupFailure) { try output.passOn(through: end) }
    func finish(at end: Int) throws(BackupFailure) { try output.finish(at: end) }
}

/// A client's socket. Nothing is staged on the node's disk, so a shard can restart only while its bytes are still buffered.
final class RelayedExportOutput: ExportOutput {
    /// Until the first bytes are sent, a failure reaches the client as an error reply.
    private static let bufferByteCount = 256 << 10

    private let relay: ExportRelay
    private var buffer: [UInt8] = []
    private var sentByteCount = 0

    init(_ relay: ExportRelay) { self.relay = relay }

    var canRestart: Bool { sentByteCount == 0 }

    func write(_ bytes: [UInt8], at offset: Int) throws(BackupFailure) {
        guard offset >= sentByteCount else {
            throw .refused(
                "a partly sent snapshot was lost, because its shard changed leader or the client paused. Try again"
            )
        }
        buffer.replaceSubrange((offset - sentByteCount)..., with: bytes)
        if buffer.count >= Self.bufferByteCount { try flush() }
    }

    func passOn(through end: Int) {}
    func finish(at end: Int) throws(BackupFailure) { try flush() }

    private func flush() throws(BackupFailure) {
        // The event loop copies each chunk.
        for start in stride(from: 0, to: buffer.count, by: Self.bufferByteCount) {
            try relay.send(Array(buffer[start...].prefix(Self.bufferByteCount)))
        }
        sentByteCount += buffer.count
        buffer = []
    }
}
