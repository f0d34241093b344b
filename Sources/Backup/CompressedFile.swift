import EventLoop
import Glibc

/// Valkey's compressed RDB files: `VCS`, four bytes of version, codec and kind, and then one LZ4 or Zstandard frame.
enum CompressedFile {
    static let envelopeByteCount = 7
    private static let chunkByteCount = 1 << 20

    static func begins(_ bytes: [UInt8]) -> Bool { bytes.starts(with: "VCS".utf8) }

    /// Decompresses it into a temporary file, because an import reads its file several times.
    static func expand(_ file: borrowing File, named name: String, in directory: String)
        throws(BackupFailure) -> File
    {
        func read(_ count: Int, at offset: Int) throws(BackupFailure) -> [UInt8] {
            try onDisk { () throws(SystemError) in try file.read(count, at: offset) }
        }
        let head = try read(envelopeByteCount + 4, at: 0)
        guard head.count > envelopeByteCount, head[3] == 1,
            let codec = FrameDecoder.Codec(magic: Array(head[envelopeByteCount...]))
        else {
            throw .badImport(
                "\(name) has a compression of Valkey that is neither LZ4 nor Zstandard. Save it with 'rdbcompression yes'"
            )
        }
        guard let decoder = FrameDecoder(codec) else {
            throw .file(
                "\(name) is compressed, and needs the library \(codec.rawValue): install it")
        }
        let expanded = try BackupOutput.temporaryFile(in: directory)
        var output = [UInt8](repeating: 0, count: chunkByteCount)
        var (input, start, readCount, writtenCount) = ([UInt8](), 0, envelopeByteCount, 0)
        while true {
            if start == input.count {
                (input, start) = (try read(chunkByteCount, at: readCount), 0)
                readCount += input.count
            }
            guard let step = decoder.decode(input[start...], into: &output) else {
                throw .badImport("\(name) is damaged: it can't be decompressed")
            }
            do throws(SystemError) {
                try expanded.write(output.span.extracting(first: step.madeCount), at: writtenCount)
            } catch {
                throw .file(
                    "\(name) can't be decompressed in \(directory): \(error.reason). Set TMPDIR to a directory with enough space"
                )
            }
            if step.isComplete { return expanded }
            guard !input.isEmpty || step.madeCount > 0 else {
                throw .badImport("\(name) is cut off: its compressed data ends early")
            }
            start += step.usedCount
            writtenCount += step.madeCount
        }
    }
}
