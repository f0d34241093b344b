import Primitives
import Workloads

/// The final check of the seeds in which a stream captures keys of several shards.
extension World {
    /// Replaying the stream must reproduce the keys, once their TTLs have passed and the last events have arrived.
    func judge(_ capture: CaptureWorkload) {
        func ask(_ text: String) -> Reply? {
            tell(capture) { capture.ask(text) }
            _ = wait(until: { capture.answer != nil && capture.isIdle }, "\(text) keeps failing")
            return capture.answer
        }
        guard capture.hasRule else { return violate("no capture rule was ever acknowledged") }
        guard ask("PING") != nil else { return }
        run(until: now + .seconds(3))
        guard case .array(let entries)? = ask("XRANGE \(CaptureWorkload.stream) - +"),
            case .array(let values)? = ask("MGET " + CaptureWorkload.keys.joined(separator: " "))
        else { return }
        // The stream then reports a gap.
        if isRecoveryForced { return }
        var history = CaptureHistory()
        for entry in entries { history.replay(Array(entry.words.dropFirst())) }
        if let fault = history.faults.first { return violate("in the capture stream, \(fault)") }
        for (key, value) in zip(CaptureWorkload.keys, values) {
            let (stored, replayed) = (value.words.map { "value=\($0)" }, history.values[key] ?? [])
            if stored != replayed { violate("\(key) is \(stored), but \(replayed) by its events") }
        }
    }
}
