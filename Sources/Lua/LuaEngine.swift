import CLua
import Glibc
import Primitives
package import RESP

/// Runs scripts, one at a time. How one ends depends on its arguments and on what its commands answer, and on nothing that the
/// engine has done before (docs/decisions/0047).
///
/// Safe because no address that it gives to C, or gets from there, is used after the call.
@safe package final class LuaEngine {
    /// Why a text can't be compiled, as an error reply; or why the engine can't be prepared.
    package struct Refusal: Error {
        package let text: String
    }

    /// What is run, and under which limit.
    package struct Job {
        package var program: LuaProgram
        /// Which function of a library.
        package var function: Int
        package var keyCount: Int
        package var seed: UInt64
        /// In units: each is an instruction of Lua's machine, or takes as long.
        package var workLimit: Int
        /// For Lua's heap and for ``LuaEngine/charge(byteCount:)`` together; at least ``LuaEngine/memoryLimit``.
        package var memoryLimit = LuaEngine.memoryLimit
        /// Whether a command's reply that is too long ends the run, instead of being an error that the script can catch.
        package var endsAtLongReply = false
        /// Collections are paced by ``memoryLimit``, so a run that continues a suspended one needs the same limit.
        package var garbage = Garbage.kept
        /// If set, the run is suspended after so many units, and wherever it would meet a limit.
        package var inlineWorkLimit: Int?
        /// With ``inlineWorkLimit``: whether a run that has called `math.random` counts as suspended, and has no reply.
        package var refusesDraws = false
        /// Only for a planted bug: the script gets one more argument of so many bytes, which moves its tables.
        package var padding: Int?
        /// For `redis.acl_check_cmd`: whether the user may send a request, and the units that it took to find out. `nil` for a
        /// user who may send all.
        package var check: ((Span<UInt8>) -> (isAllowed: Bool, work: Int))?

        package init(
            _ program: LuaProgram, function: Int, keyCount: Int, seed: UInt64, workLimit: Int
        ) {
            self.program = program
            self.function = function
            self.keyCount = keyCount
            self.seed = seed
            self.workLimit = workLimit
        }
    }

    /// What happens to the values that a script can no longer reach. The raw values are those of `martlet_lua_collection`.
    package enum Garbage: UInt32, Sendable {
        /// They stay until the run ends.
        case kept
        case collected
        /// Only for tests: they are collected at every opportunity, and overwritten.
        case collectedEagerly
    }

    package enum Ending: Sendable {
        /// It has returned, or raised an error. Its reply is written.
        case answered
        case outOfWork
        case outOfMemory
        /// By ``LuaEngine/supervisor``.
        case interrupted
        /// See ``LuaEngine/takeTranscript()``.
        case suspended
    }

    /// Does a command for a script: gets the request, writes the reply, and returns how many units that took.
    package typealias Call = (Span<UInt8>, inout ReplyWriter) -> Int

    /// The memory that every script may take beside its arguments, in bytes.
    package static let memoryLimit = 64 << 20
    /// Compiled texts are kept up to these limits, and then all are dropped.
    private static let keptLimits = (count: 4096, byteCount: 64 << 20)
    /// Of `redis.log`, until they are taken.
    private static let messageLimits = (count: 16, byteCount: 1024)

    /// Made by ``prepare()``, or else with the first script.
    private var state: OpaquePointer?
    private var programs = SortedMap<ScriptID, LuaProgram>()
    private var keptByteCount = 0
    private var words: [martlet_lua_bytes] = unsafe []
    /// In a run that may be suspended, it has the replies of all ``recorded`` calls.
    private var answer = ReplyWriter()
    private var recorded: [CallTranscript.Call] = []
    private var recordedCount = 0
    private var replayed = CallTranscript()
    private var replayedCount = 0
    private var chargedByteCount = 0
    /// Set if the current call ends the run: its `martlet_lua_answer.work`.
    private var suspensionWork: Int64?
    /// Asked often during a run, with the memory that it takes; `false` interrupts it.
    package var supervisor: ((_ byteCount: Int) -> Bool)?
    /// The feature version of the shard whose script runs, which decides what commands there are.
    package var featureVersion: UInt16 = 0
    private let hasCommand: (Span<UInt8>, _ featureVersion: UInt16) -> Bool
    /// What scripts have logged as a notice or a warning.
    package var messages: [(isWarning: Bool, text: [UInt8])] = []
    /// Units that compiling has taken; the caller may reset it.
    package var compileWork = 0

    package init(hasCommand: @escaping (Span<UInt8>, _ featureVersion: UInt16) -> Bool) {
        self.hasCommand = hasCommand
    }

    deinit { if let state = unsafe state { unsafe martlet_lua_close(state) } }

    /// Acquires the memory in which scripts run, so that applying one can't fail for lack of it.
    ///
    /// - Throws: What the system has refused.
    package func prepare() throws(Refusal) {
        if unsafe state == nil { unsafe state = martlet_lua_open() }
        guard unsafe state == nil else { return }
        throw Refusal(
            text:
                "map \(MARTLET_LUA_OPEN_BYTE_COUNT >> 20) MiB of address space for the scripts of each loop "
                + "(raise ulimit -v or LimitAS)")
    }

    private func open() -> OpaquePointer {
        if let state = unsafe state { return unsafe state }
        // An error reply would make this replica differ from the others.
        guard let opened = unsafe martlet_lua_open() else { fatalError("no memory for scripts") }
        unsafe state = opened
        return unsafe opened
    }

    // MARK: Compile

    /// Compiles a text, unless that is done already.
    package func program(of source: LuaSource) throws(Refusal) -> LuaProgram {
        // Two texts can be made that have the same SHA-1.
        if let kept = programs[source.id], kept.text.count == source.text.count {
            let text = kept.text
            if text.span.isIdentical(to: source.text.span) { return kept }
            if unsafe memcmp(text, source.text, text.count) == 0 {
                kept.text = source.text
                return kept
            }
        }
        let name = source.id.digits
        let result = unsafe martlet_lua_compile(
            open(), martlet_lua_bytes(source.text.span.extracting(source.start...)),
            martlet_lua_bytes(name.span), source.isLibrary)
        withExtendedLifetime((name, source)) {}
        let work = unsafe Int(result.work)
        compileWork += work
        guard let compiled = unsafe result.program else {
            throw Refusal(text: unsafe String(decoding: result.error.buffer, as: UTF8.self))
        }
        if programs.count >= Self.keptLimits.count || keptByteCount >= Self.keptLimits.byteCount {
            programs.removeAll()
            keptByteCount = 0
        }
        let program = unsafe LuaProgram(compiled, of: source.text, work: work)
        programs[source.id] = program
        keptByteCount += program.byteCount + source.text.count
        return program
    }

    // MARK: Run

    /// Runs a script.
    ///
    /// - Parameters:
    ///   - job: What to run.
    ///   - request: Such as `EVAL`: its keys and other arguments begin with the fourth word.
    ///   - reply: Gets the script's reply, unless a limit has ended it.
    ///   - call: Does the script's commands.
    /// - Returns: How it has ended, and the units that it took. Both are the same on all replicas.
    package func run(
        _ job: Job, _ request: borrowing Request, into reply: inout ReplyWriter, call: Call
    ) -> (ending: Ending, work: Int) {
        precondition(
            job.function < max(1, job.program.functionCount) && job.keyCount <= request.count - 3,
            "function \(job.function) with \(job.keyCount) keys")
        unsafe words.removeAll(keepingCapacity: words.capacity <= 1024)
        for index in 3..<request.count { unsafe words.append(martlet_lua_bytes(request[index])) }
        let padding = job.padding.map { [UInt8](repeating: 0, count: $0) }
        if let padding { unsafe words.append(martlet_lua_bytes(padding.span)) }
        let hasRoom = reply.buffer.count < reply.byteLimit
        let version = reply.isDiscarding || !hasRoom ? 0 : Int32(reply.version.rawValue)
        let (isInline, messageCount) = (job.inlineWorkLimit != nil, messages.count)
        let workLimit = min(job.workLimit, job.inlineWorkLimit ?? .max)
        let extraMemory = job.memoryLimit - Self.memoryLimit
        answer.buffer.truncate(to: 0)
        recordedCount = 0
        let result = withoutActuallyEscaping(call) { call in
            var host = unsafe Host(
                reference: .passUnretained(self), call: call, check: job.check, records: isInline,
                replyLimit: max(Self.memoryLimit, job.memoryLimit / 2),
                endsAtLongReply: job.endsAtLongReply)
            return unsafe withUnsafeMutablePointer(to: &host) { host in
                unsafe words.withUnsafeBufferPointer { words in
                    var request = unsafe martlet_lua_request(
                        program: job.program.compiled, function: job.function,
                        words: words.baseAddress, word_count: words.count, key_count: job.keyCount,
                        seed: job.seed, work_limit: Int64(workLimit), version: version,
                        host: Host.functions(host), extra_memory: Int64(extraMemory),
                        withholds_extra_memory: isInline,
                        collection: martlet_lua_collection(job.garbage.rawValue))
                    return unsafe martlet_lua_run(open(), &request)
                }
            }
        }
        // A tuple of both would be built and destroyed through its metadata.
        extendLifetime(job.program)
        extendLifetime(padding)
        let work = unsafe Int(result.work)
        let hasEnded =
            unsafe result.ending == MARTLET_LUA_RETURNED || result.ending == MARTLET_LUA_FAILED
        let isRefused = unsafe job.refusesDraws && martlet_lua_has_drawn(open())
        if isInline, unsafe !hasEnded || result.is_reply_cut || isRefused {
            // The next run logs them again.
            messages.removeLast(messages.count - messageCount)
            return (.suspended, work)
        }
        if !replayed.calls.isEmpty { resume(CallTranscript()) }
        if answer.buffer.capacity > 1 << 20 { answer.buffer = ByteBuffer() }
        if unsafe result.ending == MARTLET_LUA_INTERRUPTED { return (.interrupted, work) }
        if unsafe result.ending == MARTLET_LUA_OUT_OF_WORK { return (.outOfWork, work) }
        if unsafe result.ending == MARTLET_LUA_OUT_OF_MEMORY { return (.outOfMemory, work) }
        let written = unsafe result.reply.buffer
        unsafe reply.relay(written.span)
        if written.count > 1 << 20 { unsafe martlet_lua_release_reply(open()) }
        return (.answered, work)
    }

    /// During a call: counts memory that the command has taken against the run's limit.
    package func charge(byteCount: Int) { chargedByteCount = byteCount }

    /// During a call of a run with an ``Job/inlineWorkLimit``: the command was not done, and the run is suspended before it.
    /// The run reports its whole work limit if `spendsLimit`, and otherwise the work before the call.
    package func suspendCall(spendsLimit: Bool = true) {
        suspensionWork = spendsLimit ? Int64(Self.beyondLimits) : -1
    }

    /// What another engine needs to continue the run that was just suspended.
    package func takeTranscript() -> CallTranscript {
        var transcript = CallTranscript()
        transcript.calls = Array(recorded.prefix(recordedCount))
        transcript.replies = answer.buffer.take()
        return transcript
    }

    /// Has the next run continue a suspended one.
    package func resume(_ transcript: CallTranscript) {
        (replayed, replayedCount) = (transcript, 0)
    }

    private func record(_ call: CallTranscript.Call) {
        if recordedCount < recorded.count {
            recorded[recordedCount] = call
        } else {
            recorded.append(call)
        }
        recordedCount &+= 1
    }

    @inline(never)
    private func replayCall() -> martlet_lua_answer {
        let start = replayedCount == 0 ? 0 : replayed.calls[replayedCount - 1].end
        let (call, replies) = (replayed.calls[replayedCount], replayed.replies)
        replayedCount += 1
        return unsafe martlet_lua_answer(
            reply: martlet_lua_bytes(replies.span.extracting(start..<call.end)),
            work: Int64(call.work), memory: Int64(call.memory))
    }

    /// More work or memory than any run may have.
    package static var beyondLimits: Int { 1 << 60 }

    /// What C calls back while a script runs.
    ///
    /// Safe: it exists only during a method of its engine, so that reference needn't be counted.
    @safe private struct Host {
        let reference: Unmanaged<LuaEngine>
        let call: Call
        let check: ((Span<UInt8>) -> (isAllowed: Bool, work: Int))?
        let records: Bool
        let replyLimit: Int
        let endsAtLongReply: Bool

        private var engine: LuaEngine { unsafe reference.takeUnretainedValue() }

        static func functions(_ host: UnsafeMutablePointer<Host>) -> martlet_lua_host {
            var functions = unsafe martlet_lua_host(
                context: host,
                call: { context, request, version in
                    unsafe Host.at(context).pointee.answer(request.buffer, version: version)
                },
                has_command: { context, name in
                    let name = unsafe name.buffer
                    let engine = unsafe Host.at(context).pointee.engine
                    return unsafe engine.hasCommand(name.span, engine.featureVersion)
                },
                check: { context, request in
                    let request = unsafe request.buffer
                    let verdict = unsafe Host.at(context).pointee.check?(request.span)
                    return martlet_lua_verdict(
                        is_allowed: verdict?.isAllowed ?? true, work: Int64(verdict?.work ?? 0))
                },
                log: { context, level, text in
                    unsafe Host.at(context).pointee.log(text.buffer, level: level)
                },
                poll: { context, byteCount in
                    unsafe Host.at(context).pointee.engine.supervisor?(Int(byteCount)) ?? true
                })
            if unsafe host.pointee.records || host.pointee.engine.supervisor == nil {
                unsafe functions.poll = nil
            }
            if unsafe host.pointee.check == nil { unsafe functions.check = nil }
            return unsafe functions
        }

        private static func at(_ context: UnsafeMutableRawPointer?) -> UnsafeMutablePointer<Host> {
            guard let context = unsafe context else { preconditionFailure("a call without a host") }
            return unsafe context.assumingMemoryBound(to: Host.self)
        }

        private func answer(
            _ request: UnsafeBufferPointer<UInt8>, version: Int32
        ) -> martlet_lua_answer {
            unsafe reference._withUnsafeGuaranteedRef {
                unsafe answer(request, version: version, by: $0)
            }
        }

        @inline(always)
        private func answer(
            _ request: UnsafeBufferPointer<UInt8>, version: Int32, by engine: LuaEngine
        ) -> martlet_lua_answer {
            if !records {
                if engine.replayedCount < engine.replayed.calls.count {
                    return unsafe engine.replayCall()
                }
                if engine.answer.buffer.capacity > 16 << 20 { engine.answer.buffer = ByteBuffer() }
                engine.answer.buffer.truncate(to: 0)
            }
            engine.answer.begin(version: version == 3 ? .three : .two, countsErrors: false)
            engine.answer.byteLimit = engine.answer.replyStart &+ replyLimit
            engine.chargedByteCount = 0
            var work = unsafe call(request.span, &engine.answer)
            if let work = engine.suspensionWork.take() {
                return unsafe martlet_lua_answer(reply: martlet_lua_bytes(), work: work, memory: 0)
            }
            if engine.answer.isTooLong {
                if endsAtLongReply { engine.chargedByteCount = LuaEngine.beyondLimits }
                engine.answer.replaceTooLong(
                    by: "ERR the reply is too long for a script: more than 64 MiB")
                work += LuaEngine.memoryLimit / 8
            }
            if records {
                engine.record(
                    CallTranscript.Call(
                        end: engine.answer.buffer.count, work: work, memory: engine.chargedByteCount
                    ))
            }
            // The engine keeps them until the next call.
            return unsafe martlet_lua_answer(
                reply: Self.written(by: engine.answer), work: Int64(work),
                memory: Int64(engine.chargedByteCount))
        }

        private static func written(by writer: borrowing ReplyWriter) -> martlet_lua_bytes {
            unsafe martlet_lua_bytes(
                writer.buffer.span.extracting(droppingFirst: writer.replyStart))
        }

        private func log(_ text: UnsafeBufferPointer<UInt8>, level: Int32) {
            guard level >= 2, engine.messages.count < LuaEngine.messageLimits.count else { return }
            unsafe engine.messages.append(
                (level > 2, [UInt8](text.prefix(LuaEngine.messageLimits.byteCount))))
        }
    }
}
