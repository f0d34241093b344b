import Primitives
import RESP

/// The seed of a script's random numbers, which the client's node adds while keys are spread.
///
/// A script that uses undeclared keys runs again, perhaps on another shard. New numbers for each run would favor the draws that
/// need no loan.
///
/// Like ``ScriptPermissions``, it is part of the first word: the ``mark`` and the seed follow the command's name.
package enum ScriptSeed {
    static var mark: UInt8 { 2 }
    /// Including the mark.
    static var byteCount: Int { 9 }

    /// The request with `seed` in it.
    package static func adding(_ seed: UInt64, to request: borrowing Request) -> [UInt8] {
        let word = request[0]
        let nameCount = ScriptPermissions.nameByteCount(in: word) ?? word.count
        var bytes: [UInt8] = []
        bytes.reserveCapacity(request.bytes.count + 2 * byteCount)
        bytes.append(header: "*", Int64(request.count))
        bytes.append(header: "$", Int64(word.count + byteCount))
        bytes.append(copying: word.extracting(..<nameCount))
        bytes.append(mark)
        bytes.append(littleEndian: seed)
        bytes.append(copying: word.extracting(nameCount...))
        bytes.append(littleEndian: UInt16(0x0A0D))
        for index in 1..<request.count { bytes.append(bulk: request[index]) }
        return bytes
    }

    /// The seed in a request's first word.
    package static func find(in word: Span<UInt8>) -> UInt64? {
        guard let start = ScriptPermissions.nameByteCount(in: word),
            word.count >= start + byteCount,
            word[start] == mark
        else { return nil }
        return word.littleEndian(UInt64.self, at: start + 1)
    }
}
