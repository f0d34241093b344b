import Keyspace
import Primitives

/// The keys that `SORT` reads through a pattern. Object mappers sort sets of key names by `*->field`.
enum ElementKeys {
    /// Visits each element of the collection at `key`, between `prefix` and `suffix`, until `visit` returns false.
    static func forEach(
        of key: Span<UInt8>, prefix: [UInt8] = [], suffix: Span<UInt8>,
        in keyspace: borrowing Keyspace, _ visit: ([UInt8]) -> Bool
    ) {
        let place = keyspace.locate(key, now: .min)
        guard place.type?.isCollection == true else { return }
        let elements = keyspace.elements(at: place)
        var name: [UInt8] = []
        elements.forEach(at: 0..<elements.count) { element, _ in
            name.removeAll(keepingCapacity: true)
            name += prefix
            name.append(copying: element)
            name.append(copying: suffix)
            return visit(name)
        }
    }
}
