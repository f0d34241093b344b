import Primitives

/// Names in one buffer, each behind its `UInt32` size, as a ``KeyLoanRequest`` carries them. It takes no allocation for each name.
package struct NameList {
    package private(set) var bytes: [UInt8] = []
    package private(set) var count = 0

    package init(_ names: [[UInt8]] = []) {
        for name in names { append(name.span) }
    }

    /// `nil` if the list is cut off.
    package init?(encoded list: Span<UInt8>) {
        var offset = 0
        while offset + 4 <= list.count {
            offset += 4 + Int(list.littleEndian(UInt32.self, at: offset))
            count += 1
        }
        guard offset == list.count else { return nil }
        bytes = [UInt8](copying: list)
    }

    package mutating func append(_ name: Span<UInt8>) {
        bytes.append(addingCapacity: 4 + name.count) {
            $0.append(littleEndian: UInt32(name.count))
            $0.append(copying: name)
        }
        count += 1
    }

    @inline(always)
    package func allSatisfy(_ condition: (Span<UInt8>) -> Bool) -> Bool {
        let list = bytes.span
        var offset = 0
        while offset < list.count {
            let end = offset + 4 + Int(list.littleEndian(UInt32.self, at: offset))
            guard condition(list.extracting(offset + 4..<end)) else { return false }
            offset = end
        }
        return true
    }

    @inline(always)
    package func visit(_ body: (Span<UInt8>) -> Void) {
        _ = allSatisfy {
            body($0)
            return true
        }
    }
}
