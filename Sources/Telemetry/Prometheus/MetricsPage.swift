/// Builds a page of metrics.
struct MetricsPage {
    static let ownPrefix = "martlet_"

    private(set) var text = ""
    /// What the names of the next metrics begin with.
    var prefix = ownPrefix
    private var name = ""
    /// On every sample.
    private let common: [(name: String, value: String)]

    /// - Parameter instance: What the node is called; empty: Prometheus calls it by its address.
    init(instance: String = "") { common = instance.isEmpty ? [] : [("instance", instance)] }

    mutating func metric(
        _ name: String, _ type: String, _ help: String, _ body: (inout Self) -> Void
    ) {
        self.name = prefix + name
        text += "# HELP \(self.name) \(help)\n# TYPE \(self.name) \(type)\n"
        body(&self)
    }

    mutating func counter(_ name: String, _ value: Int, _ help: String) {
        metric(name, "counter", help) { $0.sample(UInt64(max(0, value)), []) }
    }

    mutating func gauge(_ name: String, _ value: Int, _ help: String) {
        metric(name, "gauge", help) { $0.sample(UInt64(max(0, value)), []) }
    }

    mutating func sample(_ value: UInt64, _ labels: [(name: String, value: String)]) {
        text += "\(name)\(block(labels)) \(value)\n"
    }

    mutating func seconds(microseconds: Int, _ labels: [(name: String, value: String)]) {
        text += "\(name)\(block(labels)) \(Double(microseconds) / 1_000_000)\n"
    }

    mutating func histogram(_ histogram: LatencyHistogram) {
        self.histogram(histogram.counts[...], nanoseconds: histogram.nanoseconds, [])
    }

    /// Adds a histogram. Each bucket ends at four times the end of the one before, up to some seconds.
    mutating func histogram(
        _ buckets: ArraySlice<UInt64>, nanoseconds: UInt64,
        _ labels: [(name: String, value: String)]
    ) {
        var sum: UInt64 = 0
        for (index, count) in buckets.enumerated() {
            sum += count
            guard index % 8 == 0, index <= 8 * 12 else { continue }
            let end = Double(LatencyBuckets.end(of: index)) / 1e9
            text += "\(name)_bucket\(block(labels, le: "\(end)")) \(sum)\n"
        }
        text += "\(name)_bucket\(block(labels, le: "+Inf")) \(sum)\n"
        text += "\(name)_sum\(block(labels)) \(Double(nanoseconds) / 1e9)\n"
        text += "\(name)_count\(block(labels)) \(sum)\n"
    }

    private func block(
        _ labels: [(name: String, value: String)], le bound: String? = nil
    ) -> String {
        var all = (common + labels).map { "\($0.name)=\"\(Self.escaped($0.value))\"" }
        if let bound { all.append("le=\"\(bound)\"") }
        return all.isEmpty ? "" : "{\(all.joined(separator: ","))}"
    }

    private static func escaped(_ value: String) -> String {
        // By scalar: CR LF, or a quote with a combining mark, is one Character that equals none of these.
        value.unicodeScalars.flatMap { scalar -> [Unicode.Scalar] in
            switch scalar {
            case "\\": ["\\", "\\"]
            case "\"": ["\\", "\""]
            case "\n": ["\\", "n"]
            default: [scalar]
            }
        }.reduce(into: "") { $0.unicodeScalars.append($1) }
    }
}
