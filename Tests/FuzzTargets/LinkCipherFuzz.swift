import Primitives
import Runtime

/// Input: cuts, changes of the stream, then the texts that one end encrypts.
enum LinkCipherFuzz {
    private static let secret = ClusterSecret([UInt8](repeating: 0x5A, count: 32))

    static func run(_ input: inout FuzzInput) throws(Finding) {
        var cuts = Cuts(seed: input.byte())
        let changes = input.piece()
        let (sender, receiver) = (end(.initiator), end(.acceptor))
        var (sent, stream): ([UInt8], [UInt8]) = ([], [])
        while !input.isAtEnd {
            let text = input.piece()
            if text.isEmpty { sender.prove([secret], into: &stream) }
            sender.encrypt(text.span, into: &stream)
            sent += text
        }
        let altered = stream.altered(by: changes)
        var opened: [UInt8] = []
        for range in cuts.ranges(of: altered.count) {
            guard
                (try? receiver.open(altered.span.extracting(range)) { opened.append(copying: $0) })
                    != nil
            else { break }
        }
        try expect(sent.starts(with: opened), "what was opened was never sealed")
        try expect(altered != stream || opened == sent, "what was sealed doesn't open")
        try expect(receiver.isProven(by: [secret]), "the secret is not proven any more")
    }

    private static func end(_ role: LinkHandshake.Role) -> LinkCipher {
        LinkCipher(
            key: [UInt8](repeating: 1, count: 32), role: role, secret: secret, keyByteLimit: 10_000)
    }

    static var seeds: [[UInt8]] {
        [[], [UInt8(0), 30, 1], [1, 2, 128, 2, 40, 20]].enumerated().map { number, changes in
            var bytes = [UInt8(number)]
            let texts = ["frames", "", "of", "one node", "to another"].map { Array($0.utf8) }
            for piece in [changes] + texts { bytes.append(piece: piece) }
            return bytes
        }
    }
}

extension [UInt8] {
    /// Each three bytes of `changes` are what to do, where, and with which number: add it, or drop or repeat so many bytes.
    func altered(by changes: [UInt8]) -> [UInt8] {
        var bytes = self
        for start in stride(from: 0, to: Swift.min(changes.count, 48) - 2, by: 3)
        where !bytes.isEmpty {
            let place = (Int(changes[start]) / 3 * 256 + Int(changes[start + 1])) % bytes.count
            let range = place..<Swift.min(bytes.count, place + Int(changes[start + 2]))
            switch changes[start] % 3 {
            case 0: bytes[place] &+= changes[start + 2]
            case 1: bytes.removeSubrange(range)
            default: bytes.insert(contentsOf: bytes[range], at: place)
            }
        }
        return bytes
    }
}
