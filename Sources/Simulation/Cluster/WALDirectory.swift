import Journal

/// A virtual disk as a WAL's recovery reads it.
struct WALDirectory: WALDisk {
    let disk: VirtualDisk

    func files() throws(DiskFailure) -> [WALFile] {
        disk.fileNames.compactMap(WALFile.init(name:))
    }

    func read(_ file: WALFile) throws(DiskFailure) -> [UInt8] {
        guard let bytes = disk.read(file.name) else {
            throw DiskFailure(operation: "open \(file.name)", code: 2)
        }
        return bytes
    }
}

extension DiskOutcome {
    init(_ result: DiskResult) {
        switch result {
        case .done, .reserved: self = .done
        case .full: self = .full(code: 28, operation: "write")
        case .failed: self = .failed(code: 5, operation: "fdatasync")
        }
    }
}

extension DiskOperation {
    /// What a WAL's request asks of its disk.
    init(_ request: DiskRequest) {
        switch request {
        case .createSegment(let number, let byteCount):
            self = .create(name: WALFile.segment(number).name, byteCount: byteCount)
        case .recycleSegment(let from, let to):
            self = .rename(from: WALFile.segment(from).name, to: WALFile.segment(to).name)
        case .write(let segment, let offset, let bytes, let isSynced):
            self = .write(
                name: WALFile.segment(segment).name, offset: offset, bytes: bytes,
                isSynced: isSynced)
        case .sync(let segment): self = .sync(name: WALFile.segment(segment).name)
        case .trim(let segment, let offset):
            self = .trim(name: WALFile.segment(segment).name, from: offset)
        case .writeHead(let bytes): self = .replace(name: WALFile.head.name, bytes: bytes)
        case .remove(let file): self = .remove(name: file.name)
        }
    }
}

extension DiskOperation {
    /// What a request for a snapshot file asks of its disk.
    init(_ request: SnapshotRequest) {
        switch request {
        case .begin(let group, let index):
            self = .create(name: WALFile.partialSnapshot(group, index).name, byteCount: 0)
        case .append(let group, let index, let bytes):
            self = .append(name: WALFile.partialSnapshot(group, index).name, bytes: bytes)
        case .finish(let group, let index):
            self = .publish(
                from: WALFile.partialSnapshot(group, index).name,
                to: WALFile.snapshot(group, index).name)
        case .discard(let group, let index):
            self = .discard(name: WALFile.partialSnapshot(group, index).name)
        case .reserve(let byteCount): self = .reserve(byteCount: byteCount)
        case .giveReserve(let byteCount): self = .giveReserve(byteCount: byteCount)
        case .read(let group, let index, let offset, let byteCount):
            self = .read(
                name: WALFile.snapshot(group, index).name, offset: offset,
                byteCount: byteCount)
        case .load(let file, let ranges): self = .load(name: file.name, ranges: ranges)
        case .readLog(let range):
            self = .read(
                name: WALFile.segment(range.segment).name, offset: range.bytes.lowerBound,
                byteCount: range.bytes.count)
        }
    }

    /// Whether this is what a request for a snapshot file asks.
    var isForSnapshots: Bool {
        switch self {
        case .create(let name, _):
            if case .partialSnapshot? = WALFile(name: name) { true } else { false }
        case .append, .publish, .discard, .reserve, .giveReserve, .read, .load: true
        case .rename, .write, .sync, .trim, .replace, .remove: false
        }
    }
}
