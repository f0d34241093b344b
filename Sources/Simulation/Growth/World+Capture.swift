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
        let events = entries.map { Array($0.words.dropFirst()) }
        // Events after a reported gap no longer reproduce the keys. Only a forced recovery may cause one.
        let complete = events.prefix { !isRecoveryForced || !CaptureHistory.isGap($0) }
        var history = CaptureHistory()
        for event in complete { history.replay(event) }
        if let fault = history.faults.first { return violate("in the capture stream, \(fault)") }
        guard complete.count == events.count else { return }
        for (key, value) in zip(CaptureWorkload.keys, values) {
            let (stored, replayed) = (value.words.map { "value=\($0)" }, history.values[key] ?? [])
            if stored != replayed { violate("\(key) is \(stored), but \(replayed) by its events") }
        }
    }
}
