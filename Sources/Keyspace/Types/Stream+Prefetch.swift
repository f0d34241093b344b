extension Stream {
    /// Loads what is one step further from the stream than what the step before has loaded: in the end, all that
    /// adding an entry, reading it in a group and acknowledging it need.
    ///
    /// - Returns: Whether there is more.
    func prefetch(step: Int) -> Bool {
        if step == 1 {
            entries.first?.prefetch()
            parts.prefetch()
        }
        if step == 2, !parts.isEmpty { entries.first?.prefetchEnds() }
        if step == 3, !parts.isEmpty { entries.first?.prefetchFirstPayload() }
        return !parts.isEmpty && (step == 1 || parts.value.prefetch(step: step))
    }

    /// The same for promoting a scheduled entry, in steps 1 to 5.
    func prefetchDue(step: Int) {
        guard step > 2 else { return _ = prefetch(step: step) }
        if !parts.isEmpty { parts.value.prefetchDue(step: step) }
    }
}

extension StreamParts {
    fileprivate func prefetchDue(step: Int) {
        let scheduled = schedule.isEmpty ? nil : schedule.value.entries.first
        switch step {
        case 3:
            scheduled?.prefetch()
            if groups.count == 1 { groups[0].prefetch() }
        case 4:
            scheduled?.prefetchEnds()
            guard groups.count == 1 else { return }
            groups[0].value.deliveries.first?.prefetch()
            groups[0].value.queue.prefetch()
        default: scheduled?.prefetchFirstPayload()
        }
    }

    fileprivate func prefetch(step: Int) -> Bool {
        if step == 2 {
            groups.prefetch()
            schedule.prefetch()
            return true
        }
        if step == 3, !schedule.isEmpty { schedule.value.entries.last?.prefetch() }
        if step == 4, !schedule.isEmpty { schedule.value.entries.last?.prefetchEnds() }
        // Of several groups any may be the one.
        guard groups.count == 1 else { return false }
        if step == 3 {
            groups[0].prefetch()
            return true
        }
        return groups[0].value.prefetch(step: step)
    }
}

extension StreamGroup {
    fileprivate func prefetch(step: Int) -> Bool {
        if step == 4 {
            pendingEntries.first?.prefetch()
            deliveries.first?.prefetch()
            queue.prefetch()
            consumers.prefetch()
            return true
        }
        guard consumers.count == 1, !consumers[0].isEmpty else { return false }
        if step == 5 {
            consumers[0].prefetch()
            pendingEntries.first?.prefetchEnds()
            deliveries.first?.prefetchEnds()
            return true
        }
        consumers[0].value.pendingIDs.first?.prefetch()
        return false
    }
}
