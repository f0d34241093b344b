import Client
import EventLoop
import Glibc
import Primitives

/// A place in what a Redis server sends its replicas.
struct ReplicationPlace: Equatable, Sendable {
    /// Names the history; `?` before the first copy.
    var id = "?"
    /// How many bytes of it have come.
    var offset: Int64 = -1

    func hasReached(_ other: ReplicationPlace) -> Bool { id == other.id && offset >= other.offset }
}

/// How a replica begins (redis.io, "Redis replication").
extension SourceConnection {
    private static let markByteCount = 40

    /// Asks for all that follows `place`.
    ///
    /// - Parameters:
    ///   - place: Becomes the place of the first command that will come.
    ///   - directory: Where a file is kept. It has no name there.
    ///   - report: Is told how many bytes of a file have come.
    /// - Returns: All data of the server, where it can't go on from `place`.
    /// - Throws: If the server refuses or breaks off, or there is no room for the file.
    func replicate(
        from place: inout ReplicationPlace, directory: String, report: (Int) -> Void
    ) throws(BackupFailure) -> ImportedFile? {
        // Valkey 9 breaks off at hash fields that expire, unless it is told a version. Redis refuses that.
        for request in ["REPLCONF capa eof capa psync2", "REPLCONF version 9.0.0"] {
            _ = try ask(words(request))
        }
        send(words("PSYNC \(place.id) \(place.offset < 0 ? -1 : place.offset + 1)"))
        let answer = try line()
        let parts = answer.split(separator: " ")
        if parts.first == "+CONTINUE" {
            if parts.count > 1 { place.id = String(parts[1]) }
            return nil
        }
        guard parts.count == 3, parts[0] == "+FULLRESYNC", let offset = Int64(parts[2]), offset >= 0
        else {
            guard answer.hasPrefix("-ERR unknown command") else {
                throw failure(String(answer.dropFirst()), to: "PSYNC")
            }
            throw .refused(
                "\(address) does not support replication: it is a managed service, a proxy or not Redis. Import an RDB file of it instead"
            )
        }
        let file = try receiveFile(in: directory, report: report)
        place = ReplicationPlace(id: String(parts[1]), offset: offset)
        return file
    }

    /// The next line that isn't empty: those say only that the server is still there.
    private func line() throws(BackupFailure) -> String {
        while true {
            guard let end = input[position...].firstIndex(of: UInt8(ascii: "\n")) else {
                guard input.count - position < 4096 else {
                    throw .badImport("\(address) doesn't answer as Redis does")
                }
                try receive()
                continue
            }
            let text = input[position..<end].prefix { $0 != UInt8(ascii: "\r") }
            position = end + 1
            if !text.isEmpty { return String(decoding: text, as: UTF8.self) }
        }
    }

    /// A file comes behind its length, or between two equal marks.
    private func receiveFile(in directory: String, report: (Int) -> Void) throws(BackupFailure)
        -> ImportedFile
    {
        let header = try line()
        let mark = header.hasPrefix("$EOF:") ? Array(header.utf8.dropFirst(5)) : []
        guard let total = mark.count == Self.markByteCount ? .max : Int(header.dropFirst()),
            total >= 0
        else {
            throw .sourceLost("\(address) sent no RDB file: \(header)")
        }
        let path = "\(directory)/martlet-import-\(UInt64.random(in: 0...UInt64.max))"
        let file = try keeping(in: directory) { () throws(SystemError) in
            let file = try File(path, O_RDWR | O_CREAT | O_EXCL)
            try FileSystem.remove(path)
            return file
        }
        var byteCount = 0
        while true {
            // No command comes behind the mark before the replica has answered.
            let isLast = !mark.isEmpty && input[position...].suffix(mark.count).elementsEqual(mark)
            let count = min(total - byteCount, max(0, input.count - position - mark.count))
            let bytes = input
            try keeping(in: directory) { () throws(SystemError) in
                try file.write(bytes.span.extracting(position..<position + count), at: byteCount)
            }
            position += count + (isLast ? mark.count : 0)
            byteCount += count
            report(byteCount)
            if isLast || byteCount == total { break }
            try receive()
        }
        return ImportedFile(named: "what \(address) has sent", file, byteCount: byteCount)
    }

    private func keeping<Result: ~Copyable>(
        in directory: String, _ body: () throws(SystemError) -> Result
    ) throws(BackupFailure) -> Result {
        do throws(SystemError) {
            return try body()
        } catch {
            throw .file(
                "the data of \(address) can't be stored in \(directory): \(error.reason). Set TMPDIR to another directory"
            )
        }
    }
}
