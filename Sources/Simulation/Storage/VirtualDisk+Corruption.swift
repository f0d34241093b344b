import Primitives

/// A confirmed write that is no longer where it was made.
package struct LostWrite: Equatable, Sendable {
    package var name: String
    package var offset: Int
    package var bytes: [UInt8]
}

/// What a disk may do to what it has confirmed. The newest write is spared: see ``AcknowledgedWrites/last``.
extension VirtualDisk {
    /// A byte changes, in the cache too, among those of a file that have been written.
    ///
    /// - Parameter names: The files that it may be in.
    /// - Returns: Where it was; `nil` when nothing was to be found.
    package mutating func rot(in names: [String]) -> (name: String, offset: Int)? {
        let files = written(names)
        guard !files.isEmpty else { return nil }
        for _ in 0..<8 {
            let file = generator.choice(of: files)
            let offset = generator.below(file.byteCount)
            guard !isSpared(file.name, offset..<offset + 1), let old = read(file.name) else {
                continue
            }
            let mask = UInt8(1 + generator.below(255))
            update(file.name) { $0.overwrite(at: offset, with: [old[offset] ^ mask]) }
            return (file.name, offset)
        }
        return nil
    }

    /// Flips a bit of the newest write, half of the time in its first header, and returns where.
    mutating func rotLastWrite() -> (name: String, offset: Int)? {
        guard let last = acknowledged.last, !last.after.isEmpty, let old = read(last.name) else {
            return nil
        }
        let byteCount = generator.chance(percent: 50) ? min(88, last.after.count) : last.after.count
        let offset = last.offset + generator.below(byteCount)
        let mask = UInt8(1) << UInt8(generator.below(8))
        update(last.name) { $0.overwrite(at: offset, with: [old[offset] ^ mask]) }
        return (last.name, offset)
    }

    /// What was confirmed was never written: the place has what it had before.
    ///
    /// - Parameter names: The files that it may be in.
    /// - Returns: The write; `nil` when there is none whose loss can be noticed.
    package mutating func loseWrite(in names: [String]) -> LostWrite? {
        let choices = acknowledged.provable.filter { write in
            guard names.contains(write.name), let bytes = read(write.name) else { return false }
            return bytes[write.range].elementsEqual(write.after)
        }
        guard !choices.isEmpty else { return nil }
        let lost = generator.choice(of: choices)
        update(lost.name) { $0.overwrite(at: lost.offset, with: lost.before) }
        acknowledged.forgetOlder(in: lost.name)
        return LostWrite(name: lost.name, offset: lost.offset, bytes: lost.after)
    }

    /// A write that was meant for another place lands here, at the beginning of a sector that has been
    /// written.
    ///
    /// - Parameters:
    ///   - bytes: The write, which is cut at the end of the file.
    ///   - names: The files that it may be in.
    /// - Returns: Where it landed; `nil` when there was no place.
    package mutating func misplace(
        _ bytes: [UInt8], in names: [String]
    ) -> (name: String, offset: Int)? {
        let files = written(names)
        guard !files.isEmpty else { return nil }
        for _ in 0..<8 {
            let file = generator.choice(of: files)
            let offset =
                generator.below(file.byteCount) / VirtualFile.sectorByteCount
                * VirtualFile.sectorByteCount
            let landed = Array(bytes.prefix((read(file.name)?.count ?? 0) - offset))
            guard !isSpared(file.name, offset..<offset + landed.count) else { continue }
            update(file.name) { $0.overwrite(at: offset, with: landed) }
            return (file.name, offset)
        }
        return nil
    }

    /// How much of each file has been written; zeros at its end don't count.
    private func written(_ names: [String]) -> [(name: String, byteCount: Int)] {
        names.compactMap { name in
            read(name)?.lastIndex { $0 != 0 }.map { (name: name, byteCount: $0 + 1) }
        }
    }

    private func isSpared(_ name: String, _ range: Range<Int>) -> Bool {
        acknowledged.last?.overlaps(name, range) == true
            || acknowledged.copies.contains { $0.name == name && $0.range.overlaps(range) }
    }
}
