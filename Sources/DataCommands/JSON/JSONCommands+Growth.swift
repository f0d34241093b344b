import Commands
import JSON
import Keyspace
import RESP

/// Estimates for admission. A write stores its argument once for each match, but its request brings it only once.
extension JSONCommands {
    /// The most work that admission spends on counting a request's matches.
    private static var countingWork: Int { 1 << 20 }
    /// The longest text of a double.
    private static var numberByteCount: Int { 24 }

    static let weighValues: WeighBody = { keyspace, request, context in
        guard request.count > 3, JSONPath.maySelectSeveral(request[2]) else { return 0 }
        let byteCount = (2..<request.count).reduce(0) { $0 + request[$1].count + 1 }
        var meter = WorkMeter(pauseLimit: countingWork)
        return growth(at: 1, byteCountPerMatch: byteCount, keyspace, request, &context, &meter)
    }

    static let weighNumbers: WeighBody = { keyspace, request, context in
        guard JSONPath.maySelectSeveral(request[2]) else { return 0 }
        var meter = WorkMeter(pauseLimit: countingWork)
        return growth(
            at: 1, byteCountPerMatch: numberByteCount, keyspace, request, &context, &meter)
    }

    static let weighMset: WeighBody = { keyspace, request, context in
        var (sum, meter) = (0, WorkMeter(pauseLimit: countingWork))
        for index in stride(from: 1, to: request.count - 2, by: 3)
        where JSONPath.maySelectSeveral(request[index + 1]) {
            let byteCount = request[index + 1].count + request[index + 2].count
            sum += growth(
                at: index, byteCountPerMatch: byteCount, keyspace, request, &context, &meter)
        }
        return sum
    }

    /// The path follows the key at `keyIndex`. If counting takes too long, the document is assumed to double.
    private static func growth(
        at keyIndex: Int, byteCountPerMatch: Int, _ keyspace: borrowing Keyspace,
        _ request: borrowing Request, _ context: inout ExecutionContext, _ meter: inout WorkMeter
    ) -> Int {
        let place = context.inspect(request[keyIndex], in: keyspace)
        guard place.type == .json else { return 0 }
        var document = keyspace.document(at: place, meter: meter)
        defer { meter = document.meter }
        do throws(JSONError) {
            try document.meter.charge(request[keyIndex + 1].count * JSONPath.workPerByte)
            try document.meter.admit(byteCount: document.text.count)
            let targets = try document.targets(
                of: JSONPath(parsing: request[keyIndex + 1], featureVersion: context.featureVersion)
            )
            let matchCount = targets.existing.count + targets.parents.count
            return min(max(0, matchCount - 1) * byteCountPerMatch, JSONLimits.byteCount)
        } catch {
            return error == .paused ? document.text.count : 0
        }
    }
}
