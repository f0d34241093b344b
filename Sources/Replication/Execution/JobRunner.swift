import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState

/// Runs ``WorkerJob``s, one at a time. It has a Lua engine, a reply writer and counters of its own, and shares nothing with a loop.
package final class JobRunner {
    /// For the handler of fatal signals on the worker's thread.
    package let applyMark = ApplyMark()
    private var services: DetachedServices

    package init(settings: LoopSettings) { services = DetachedServices(settings) }

    /// Maps the memory for scripts.
    ///
    /// - Returns: Whether the system has granted it.
    package func prepare() -> Bool { (try? services.executor.lua.prepare()) != nil }

    /// Runs the job to its end, or until it ``WorkerJob/awaitsGrant``.
    ///
    /// - Parameters:
    ///   - job: It gets its outcome.
    ///   - supervisor: Asked often during a script, with the bytes that it takes. It may block, and must answer `true` unless the
    ///     loop has asked for ``LoopEffect/interrupt(job:)``.
    package func run(_ job: WorkerJob, supervisor: ((Int) -> Bool)? = nil) {
        let (suspended, stopwatch) = (job.request, services.settings.stopwatch)
        var frame = RequestFrame()
        guard let machine = job.machine,
            services.executor.parseKept(suspended.bytes.span, into: &frame) != nil
        else { preconditionFailure("job \(job.number) has no state or no request") }
        if !suspended.isRead {
            applyMark.begin(job.entry.group, job.entry.replica, job.entry.index)
        }
        defer { applyMark.end() }
        let (start, garbageBefore) = (stopwatch?() ?? 0, machine.garbageByteCount)
        begin(suspended)
        // A transaction may have completed commands before it waited for a grant.
        if let earlier = job.outcome.take() { services.executor.add(earlier.records) }
        services.executor.lua.supervisor = supervisor
        var context = suspended.context
        (context.inlineWork, context.report.isSuspended) = (.max, false)
        let request = Request(bytes: suspended.bytes.span, frame: frame)
        if suspended.isRead {
            services.read(suspended.row, request, on: machine, &context, for: nil)
        } else {
            services.write(suspended.row, request, on: machine, &context, for: nil)
        }
        if services.writer.isTooLong { services.replaceTooLongReply(isWrite: !suspended.isRead) }
        services.executor.lua.supervisor = nil
        context.inlineWork = suspended.context.inlineWork
        job.request.context = context
        if context.report.isSuspended {
            job.request.continuation = services.executor.continuation
            services.executor.dropContinuation()
        }
        // The entry's next command may need this memory before the loop gets to free it.
        machine.lookForGarbage()
        while machine.garbageByteCount > garbageBefore + keptGarbageByteCount, machine.hasGarbage {
            machine.freeSome(limit: 10_000)
        }
        job.outcome = (
            reply: services.writer.buffer.take(), nanoseconds: (stopwatch?() ?? 0) &- start,
            work: context.report.work, records: services.executor.takeRecords()
        )
    }

    private func begin(_ request: SuspendedRequest) {
        services.endTurn()
        services.writer.begin(version: request.version, isDiscarding: request.isDiscarding)
        services.worksForClient = request.ticket != nil
        services.executor.isForReceiptOnly = request.tag.isSet && request.ticket == nil
        services.executor.present = request.present
        services.executor.dataByteCount = request.dataByteCount
        services.executor.continuation = request.continuation
        services.executor.scriptTrace.isOn = request.isTraced
        services.executor.calls.begin()
    }
}

private let keptGarbageByteCount = 16 << 20
