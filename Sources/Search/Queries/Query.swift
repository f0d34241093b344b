package import JSON
import Primitives

/// A condition on the records of one index. Fields are positions in its schema.
package indirect enum Query: Sendable {
    /// With no parts, every record matches.
    case all([Query])
    case any([Query])
    case not(Query)
    /// The tags are sorted, and folded like the field's.
    case tags(field: Int, [[UInt8]], [TagPattern])
    /// An empty range is `any([])`.
    case numbers(field: Int, ClosedRange<Double>)
    case circle(field: Int, center: Coordinates, meters: Double, Coordinates.Distance)
    case missing(field: Int)
    /// The keys are sorted.
    case keys([[UInt8]])

    /// The work of finding the postings of one tag or range, in the units of ``WorkMeter``.
    package static let planningWork = 512

    /// Bounds that are exclusive have been moved inward already.
    static func numbers(field: Int, from lowest: Double, to highest: Double) -> Query {
        lowest <= highest ? .numbers(field: field, lowest...highest) : .any([])
    }

    package func matches(_ record: IndexRecord, meter: inout WorkMeter) throws(SearchError) -> Bool
    {
        switch self {
        case .all(let parts):
            try meter.spend(WorkMeter.nodeWork)
            for part in parts where try !part.matches(record, meter: &meter) { return false }
            return true
        case .any(let parts):
            try meter.spend(WorkMeter.nodeWork)
            for part in parts where try part.matches(record, meter: &meter) { return true }
            return false
        case .not(let part):
            try meter.spend(WorkMeter.nodeWork)
            return try !part.matches(record, meter: &meter)
        case .tags(let field, let tags, let patterns):
            return try Self.values(field, of: record, cost: 1, &meter).contains {
                tag throws(SearchError) in
                if Self.contains(tags, tag) { return true }
                for pattern in patterns where try pattern.matches(tag, meter: &meter) {
                    return true
                }
                return false
            }
        case .numbers(let field, let range):
            return try Self.values(field, of: record, cost: 1, &meter).contains {
                range.contains($0.recordedNumber())
            }
        case .circle(let field, let center, let meters, let distance):
            return try Self.values(field, of: record, cost: 8, &meter).contains {
                let point = Coordinates(
                    longitude: $0.recordedNumber(at: 1), latitude: $0.recordedNumber())
                return point.map { distance(center, $0) <= meters } ?? false
            }
        case .missing(let field):
            return try Self.values(field, of: record, cost: 0, &meter).isMissing
        case .keys(let keys):
            try meter.spend(WorkMeter.nodeWork + record.key.count)
            return Self.contains(keys, record.key)
        }
    }

    /// Charges `cost` for each byte of the values, before they are compared.
    @_lifetime(copy record)
    private static func values(
        _ field: Int, of record: IndexRecord, cost: Int, _ meter: inout WorkMeter
    )
        throws(SearchError) -> FieldValues
    {
        let values = record.field(at: field)
        try meter.spend(WorkMeter.nodeWork + field + cost * values.block.count)
        return values
    }

    private static func contains(_ sorted: [[UInt8]], _ word: Span<UInt8>) -> Bool {
        let position = sorted.partitionPoint { $0.span.order(to: word) < 0 }
        guard position < sorted.count else { return false }
        let found = sorted[position]
        return found.span.isSame(as: word)
    }
}
