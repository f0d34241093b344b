package import Primitives

/// Replays the entries of a stream that captures all events (`EVENTS An`) with values, and finds those that are lost or repeated.
///
/// The workload may change a counter only with `INCR`, and may not rename onto an existing key.
package struct CaptureHistory {
    /// A value as events have it: `name=value` for each of its fields, sorted.
    package typealias Value = [String]

    /// The keys that exist after the events so far.
    package private(set) var values = SortedMap<String, Value>()
    package private(set) var faults: [String] = []
    private var count = 0

    package init() {}

    package static func isGap(_ entry: [String]) -> Bool {
        entry.starts(with: ["event", "capture-gap"])
    }

    /// Takes the next entry: names and values in turn.
    package mutating func replay(_ entry: [String]) {
        count += 1
        let pairs = stride(from: 0, to: entry.count - 1, by: 2).map { (entry[$0], entry[$0 + 1]) }
        guard pairs.count >= 3, pairs.prefix(3).map(\.0) == ["event", "key", "seq"],
            pairs[2].1 == String(count)
        else { return faults.append("entry \(count) is \(entry)") }
        let (event, key) = (pairs[0].1, pairs[1].1)
        let value = pairs.count > 3 ? pairs.dropFirst(4).map { "\($0)=\($1)" }.sorted() : nil
        if let fault = apply(event, to: key, value) {
            faults.append("event \(count), \(event) of \(key): \(fault)")
        }
    }

    private mutating func apply(_ event: String, to key: String, _ value: Value?) -> String? {
        let former = values[key]
        guard event != "new" else {
            values[key] = []
            return former == nil ? nil : "the key's removal is missing"
        }
        guard let former else { return "the key does not exist" }
        if ["del", "expired", "evicted", "rename_from"].contains(event) {
            values[key] = nil
            let isOmitted = value?.first?.starts(with: "omitted=") ?? true
            return isOmitted || value == former ? nil : "its last value was \(former)"
        }
        if let value { values[key] = value }
        guard event == "incrby" else { return nil }
        let number = former.first.flatMap { Int($0.dropFirst("value=".count)) } ?? 0
        return value == ["value=\(number + 1)"] ? nil : "it does not follow \(number)"
    }
}
