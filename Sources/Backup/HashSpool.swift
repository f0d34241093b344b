import EventLoop
import Primitives

/// Pairs of numbers in partitions, which spill to a temporary file. A copy of an earlier spool continues from there.
///
/// Each block in the file ends with the offset of its partition's previous block, so no index is kept in memory.
struct HashSpool {
    private final class Storage {
        let file: File

        init(_ file: consuming File) { self.file = file }
    }

    static let pairByteCount = 16

    private let directory: String
    private let blockByteCount: Int
    private var buffers: [[UInt8]]
    private var lastBlocks: [Int]
    private var storage: Storage?
    private var fileByteCount = 0
    /// Why the file can't be written. Later pairs stay in memory.
    private(set) var spillFailure: BackupFailure?

    init(partitionCount: Int, bufferByteCount: Int, directory: String) {
        self.directory = directory
        blockByteCount = max(1, bufferByteCount / partitionCount / 256) * 256
        buffers = Array(repeating: [], count: partitionCount)
        lastBlocks = Array(repeating: -1, count: partitionCount)
    }

    mutating func append(_ first: UInt64, _ second: UInt64, to partition: Int) {
        buffers[partition].append(addingCapacity: Self.pairByteCount) {
            $0.append(littleEndian: first)
            $0.append(littleEndian: second)
        }
        if buffers[partition].count == blockByteCount, spillFailure == nil { spill(partition) }
    }

    /// A partition's pairs. Blocks come in reverse order, and each full one has an even number of pairs.
    func contents(of partition: Int) throws(BackupFailure) -> [UInt8] {
        var (bytes, offset) = (buffers[partition], lastBlocks[partition])
        while offset >= 0, let storage {
            let block = try onDisk { () throws(SystemError) in
                try storage.file.read(blockByteCount + 8, at: offset)
            }
            bytes += block.prefix(blockByteCount)
            offset = block.span.littleEndian(Int.self, at: blockByteCount)
        }
        return bytes
    }

    private mutating func spill(_ partition: Int) {
        buffers[partition].append(littleEndian: lastBlocks[partition])
        do throws(BackupFailure) {
            if storage == nil { storage = Storage(try BackupOutput.temporaryFile(in: directory)) }
            try onDisk { () throws(SystemError) in
                try storage?.file.write(buffers[partition], at: fileByteCount)
            }
            lastBlocks[partition] = fileByteCount
            fileByteCount += buffers[partition].count
            buffers[partition].removeAll(keepingCapacity: true)
        } catch {
            buffers[partition].removeLast(8)
            spillFailure = error
        }
    }
}
