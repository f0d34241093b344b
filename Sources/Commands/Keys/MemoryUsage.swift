import Keyspace
import RESP

/// The parts of `MEMORY USAGE` that ``ScriptWalks`` needs.
package enum MemoryUsage {
    /// How many fields are measured when the request doesn't say (`OBJ_COMPUTE_SIZE_DEF_SAMPLES`).
    private static let sampleCount: Int64 = 5

    package static func samples(in request: borrowing Request) throws(CommandError) -> Int64 {
        var samples = sampleCount
        var index = 3
        while index < request.count {
            guard request[index].equalsIgnoringCase("samples"), index + 1 < request.count else {
                throw .syntax
            }
            samples = try request[index + 1].integerArgument()
            guard samples >= 0 else { throw .syntax }
            index += 2
        }
        return samples
    }

    /// `MEMORY USAGE` in a script, where all replicas must reply alike. `SAMPLES` has no effect.
    static let logical: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        _ = try samples(in: request)
        let place = context.inspect(request[2], in: keyspace)
        guard place.isPresent else { return reply.null() }
        let usage = keyspace.logicalMemoryUsage(at: place)
        // A replica that keeps the value compact adds up its elements.
        context.report.add(commonWork: min(usage.elementCount, 1024) * ScriptTerms.workOfUnit)
        reply.integer(usage.byteCount)
    }
}
