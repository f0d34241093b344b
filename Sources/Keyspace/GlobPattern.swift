import CPrimitives

/// A pattern for names, as Redis has them: `*`, `?`, `[a-z]`, `[^a]`, and `\` to take a byte as it is.
///
/// What stands between two `*` is a piece. Each piece is looked for behind the one before it, and the first
/// place where it fits is as good as a later one: a match never goes back, however many `*` there are.
package struct GlobPattern: Sendable {
    /// How many bytes of a name the pieces with a `?` or `[` may take, all together: what bounds the time
    /// that a byte of a name costs.
    package static let wildcardLimit = 1024

    private struct Piece {
        var isLiteral: Bool
        /// Where its first byte is: in ``literals``, or in the numbers of ``accepted``.
        var start: UInt32
        /// How many bytes of a name it takes.
        var byteCount: UInt32
    }

    /// The pieces that are searched for.
    private var middle: [Piece] = []
    /// What a name must begin with, and end with.
    private var head: Piece?
    private var tail: Piece?
    private var hasStar = false
    private var leastByteCount = 0
    /// The bytes of the pieces that have neither `?` nor `[`.
    private var literals: [UInt8] = []
    /// For each byte that a name may have, ``wordCount`` words with a bit for each byte of the other pieces:
    /// whether it may stand there.
    private var accepted: [UInt64] = []
    private var wordCount = 0

    /// Reads a pattern; `nil` when its pieces with a `?` or `[` take more than ``wildcardLimit`` bytes.
    package init?(_ text: Span<UInt8>) {
        var wildcards: [ByteSet] = []
        var index = 0
        while true {
            guard let piece = Self.readPiece(of: text, &index, &literals, &wildcards) else {
                return nil
            }
            leastByteCount += Int(piece.byteCount)
            let isLast = index == text.count
            if !hasStar {
                head = piece
            } else if isLast {
                tail = piece
            } else if piece.byteCount > 0 {
                middle.append(piece)
            }
            if isLast { break }
            hasStar = true
            index += 1
        }
        wordCount = (wildcards.count + 63) / 64
        accepted = Array(repeating: 0, count: 256 * wordCount)
        for (number, set) in wildcards.enumerated() {
            for byte in 0..<256 where set.contains(UInt8(byte)) {
                accepted[byte * wordCount + number / 64] |= 1 << (number % 64)
            }
        }
    }

    /// Reads up to the next `*` or the end.
    private static func readPiece(
        of text: Span<UInt8>, _ index: inout Int, _ literals: inout [UInt8],
        _ wildcards: inout [ByteSet]
    ) -> Piece? {
        let (firstLiteral, firstWildcard) = (literals.count, wildcards.count)
        var isLiteral = true
        while index < text.count, text[index] != UInt8(ascii: "*") {
            let isWildcard = text[index] == UInt8(ascii: "?") || text[index] == UInt8(ascii: "[")
            if isWildcard, isLiteral {
                isLiteral = false
                guard wildcards.count + literals.count - firstLiteral < wildcardLimit else {
                    return nil
                }
                for byte in literals[firstLiteral...] { wildcards.append(ByteSet(byte...byte)) }
                literals.removeSubrange(firstLiteral...)
            }
            if isWildcard {
                wildcards.append(ByteSet(wildcardOf: text, &index))
            } else {
                if text[index] == UInt8(ascii: "\\"), index + 1 < text.count { index += 1 }
                if isLiteral {
                    literals.append(text[index])
                } else {
                    wildcards.append(ByteSet(text[index]...text[index]))
                }
                index += 1
            }
            guard wildcards.count <= wildcardLimit else { return nil }
        }
        return Piece(
            isLiteral: isLiteral, start: UInt32(isLiteral ? firstLiteral : firstWildcard),
            byteCount: UInt32(
                isLiteral ? literals.count - firstLiteral : wildcards.count - firstWildcard))
    }

    // MARK: Hot path

    /// Whether all of `name` matches.
    ///
    /// - Complexity: O(bytes of the name); see ``work(for:)``.
    package func matches(_ name: Span<UInt8>) -> Bool {
        guard name.count >= leastByteCount, hasStar || name.count == leastByteCount else {
            return false
        }
        var start = 0
        var end = name.count
        if let head {
            guard fits(head, name, at: 0) else { return false }
            start = Int(head.byteCount)
        }
        if let tail {
            end -= Int(tail.byteCount)
            guard fits(tail, name, at: end) else { return false }
        }
        for piece in middle {
            guard let found = place(of: piece, in: name.extracting(start..<end)) else {
                return false
            }
            start += found + Int(piece.byteCount)
        }
        return true
    }

    /// What it takes to look at a name of `byteCount` bytes, in bytes worked on.
    package func work(for byteCount: Int) -> Int {
        byteCount < leastByteCount ? 0 : byteCount * (1 + wordCount)
    }

    private func fits(_ piece: Piece, _ name: Span<UInt8>, at start: Int) -> Bool {
        let first = Int(piece.start)
        for index in 0..<Int(piece.byteCount) {
            let byte = name[start + index]
            guard piece.isLiteral ? literals[first + index] == byte : accepts(byte, first + index)
            else { return false }
        }
        return true
    }

    private func accepts(_ byte: UInt8, _ number: Int) -> Bool {
        accepted[Int(byte) * wordCount + number / 64] >> (number % 64) & 1 == 1
    }

    /// Where `piece` first fits.
    private func place(of piece: Piece, in name: Span<UInt8>) -> Int? {
        let first = Int(piece.start)
        let end = first + Int(piece.byteCount)
        guard !piece.isLiteral else {
            return literals.span.extracting(first..<end).firstPlace(in: name)
        }
        // Shift-And (Baeza-Yates and Gonnet, 1992): a bit is set where the piece fits up to its byte, ending at
        // the name's byte in hand. What is shifted beyond the piece is never looked at.
        let words = first / 64...(end - 1) / 64
        var state = InlineArray<16, UInt64>(repeating: 0)
        for index in name.indices {
            let row = Int(name[index]) * wordCount
            var carry: UInt64 = 0
            for word in words {
                var shifted = state[word] << 1 | carry
                if word == words.lowerBound { shifted |= 1 << (first % 64) }
                carry = state[word] >> 63
                state[word] = shifted & accepted[row + word]
            }
            if state[words.upperBound] >> ((end - 1) % 64) & 1 == 1 {
                return index + 1 - Int(piece.byteCount)
            }
        }
        return nil
    }
}

extension Span<UInt8> {
    /// Where these bytes first stand in `bytes`.
    ///
    /// - Complexity: O(bytes of both).
    fileprivate func firstPlace(in bytes: Span<UInt8>) -> Int? {
        let offset = unsafe withUnsafeBytes { wanted in
            unsafe bytes.withUnsafeBytes { bytes in
                unsafe martlet_find(
                    wanted.baseAddress, wanted.count, bytes.baseAddress, bytes.count)
            }
        }
        return offset < 0 ? nil : offset
    }
}

/// Which bytes may stand in one place.
private struct ByteSet {
    private var words = InlineArray<4, UInt64>(repeating: 0)

    init(_ bytes: ClosedRange<UInt8>) { insert(bytes) }

    /// Reads the `?` or the class at `index` of `pattern`, and moves past it. A class that isn't closed ends
    /// with the pattern.
    init(wildcardOf pattern: Span<UInt8>, _ index: inout Int) {
        index += 1
        guard pattern[index - 1] == UInt8(ascii: "[") else {
            insert(0...255)
            return
        }
        let isNegated = index < pattern.count && pattern[index] == UInt8(ascii: "^")
        if isNegated { index += 1 }
        while index < pattern.count, pattern[index] != UInt8(ascii: "]") {
            if pattern[index] == UInt8(ascii: "\\"), index + 1 < pattern.count {
                insert(pattern[index + 1]...pattern[index + 1])
                index += 2
            } else if index + 2 < pattern.count, pattern[index + 1] == UInt8(ascii: "-") {
                let (one, other) = (pattern[index], pattern[index + 2])
                insert(min(one, other)...max(one, other))
                index += 3
            } else {
                insert(pattern[index]...pattern[index])
                index += 1
            }
        }
        if index < pattern.count { index += 1 }
        if isNegated { for word in words.indices { words[word] = ~words[word] } }
    }

    private mutating func insert(_ bytes: ClosedRange<UInt8>) {
        let (first, last) = (Int(bytes.lowerBound), Int(bytes.upperBound))
        for word in first / 64...last / 64 {
            let low = UInt64.max << UInt64(max(first - word * 64, 0))
            words[word] |= low & UInt64.max >> UInt64(max(word * 64 + 63 - last, 0))
        }
    }

    func contains(_ byte: UInt8) -> Bool { words[Int(byte >> 6)] >> (byte & 63) & 1 == 1 }
}
