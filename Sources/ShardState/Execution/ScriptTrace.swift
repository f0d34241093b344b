import Lua
import Primitives

/// The commands that scripts have called, kept for `MONITOR` until the end of the event-loop iteration.
package struct ScriptTrace {
    package struct Call {
        package let request: [UInt8]
        package let database: DatabaseID

        package init(request: [UInt8], database: DatabaseID) {
            self.request = request
            self.database = database
        }
    }

    private static let byteLimit = 4 << 20
    private static let scriptLimit = 64
    /// For scripts that are the first of their source, or that a spread rule can refuse.
    private static let rareScriptLimit = 1024

    /// Whether a monitor or the ``KeySampler`` follows scripts.
    package var isOn = false
    /// False if only the sampler does.
    package var keepsCalls = true
    /// A worker thread's samples, for its event loop's sampler.
    private(set) var scripts: [SampledScript] = []
    private var calls: [Call] = []
    private var byteCount = 0
    private var omittedCount = 0

    package init() {}

    @inline(never)
    package mutating func add(_ request: Span<UInt8>, in database: DatabaseID) {
        guard keepsCalls else { return }
        guard byteCount + request.count <= Self.byteLimit else { return omittedCount += 1 }
        byteCount += request.count
        calls.append(Call(request: [UInt8](copying: request), database: database))
    }

    mutating func add(_ script: SampledScript) {
        let isRare =
            !script.keys.patterns.isEmpty || !scripts.contains { $0.source.id == script.source.id }
        if scripts.count < (isRare ? Self.rareScriptLimit : Self.scriptLimit) {
            scripts.append(script)
        }
    }

    /// Adds what a worker thread has recorded.
    package mutating func add(_ other: ScriptTrace) {
        guard isOn, keepsCalls else { return }
        calls += other.calls
        omittedCount += other.omittedCount
    }

    /// Empties the trace of one run, and adds its calls unless the request runs again.
    @inline(never)
    mutating func release(_ held: inout ScriptTrace, isFinal: Bool) {
        let run = held.take()
        guard isFinal, keepsCalls else { return }
        for call in run.calls { add(call.request.span, in: call.database) }
        omittedCount += run.omittedCount
    }

    package mutating func take() -> (calls: [Call], omittedCount: Int) {
        byteCount = 0
        return (exchange(&calls, with: []), exchange(&omittedCount, with: 0))
    }
}
