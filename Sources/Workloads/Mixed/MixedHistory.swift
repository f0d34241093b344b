import Primitives

/// What the clients of ``MixedWorkload`` saw, and the checks that compare the features' accounts of the same keys.
struct MixedHistory {
    typealias Call = AppendHistory.Call

    /// Whether keys without a TTL may be evicted.
    private let evictsAllKeys: Bool
    private var keys = SortedMap<String, AppendHistory>()
    /// Fencing tokens and script times, by key.
    private var risingValues = SortedMap<String, [(call: Call, value: Int64)]>()
    /// The appends of each request that has several.
    private var atomicAppends: [[(key: String, id: Int)]] = []
    /// `nil` without a capture rule.
    private var capture: CaptureHistory?
    /// By key. An `append` has its write's ID.
    private var capturedEvents = SortedMap<String, [(name: String, id: Int?)]>()
    private var allowsCaptureGap = false
    private var faults: [String] = []
    var subscribers: [SubscriberRecord] = []
    var marks = MixedMarks()
    /// When a shard's absolute times were set back.
    var corrections = CorrectionRecord()

    init(evictsAllKeys: Bool, isCaptured: Bool) {
        self.evictsAllKeys = evictsAllKeys
        capture = isCaptured ? CaptureHistory() : nil
    }

    // MARK: Recording

    mutating func complain(_ text: String, at time: UInt64) {
        faults.append("at \(timeText(time)), \(text)")
    }

    /// Records a request that has ended.
    ///
    /// - Parameters:
    ///   - request: The request.
    ///   - start: The call of its first step.
    ///   - replies: By step; `nil` if the connection was lost.
    ///   - freshness: What its reads must meet.
    /// - Returns: Its successful reads.
    mutating func add(
        _ request: MixedRequest, _ start: Call, replies: [[Reply]]?,
        _ freshness: AppendHistory.Read.Freshness
    ) -> [(key: String, read: AppendHistory.Read)] {
        var reads: [(key: String, read: AppendHistory.Read)] = []
        var appends: [(key: String, id: Int)] = []
        for (position, step) in request.steps.enumerated() {
            if case .indexedWrite = step { continue }
            var (call, own) = (start, replies?[position] ?? [])
            call.sequence += position
            if case .error(let text)? = own.first {
                let refusal = Refusal(error: text)
                if text.starts(with: "OOM".utf8) { marks[.outOfMemory] += 1 }
                if refusal == nil || request.isRead && text.starts(with: "OOM".utf8) {
                    complain("\(step.commands[0].prefix(2)) got \(own[0])", at: call.answered)
                }
                guard refusal == .uncertain else { continue }
                (call.answered, own) = (HistoryEntry.openEnd, [])
            }
            if position == request.direct.count, !own.isEmpty { marks[.script] += 1 }
            switch step {
            case .append(let key, let id, let togglesTTL):
                let events = ["append"] + (togglesTTL ? ["expire", "persist"] : [])
                self[key].writes.append(
                    .init(call: call, id: id, events: events, mayBeShipped: request.mayShip(key)))
                // A script that is refused doesn't undo the rest of its transaction.
                if !own.isEmpty || request.scripted.isEmpty || request.direct.isEmpty {
                    appends.append((key, id))
                }
            case .replace(let key, let id, _):
                self[key].writes.append(
                    .init(call: call, id: id, mayBeShipped: request.mayShip(key)))
            case .remove(let key): self[key].writes.append(.init(call: call, id: nil))
            case .read(let key):
                guard let value = own.first else { break }
                reads.append(
                    (
                        key,
                        .init(
                            call: call, ids: AppendHistory.ids(in: value.text ?? ""),
                            freshness: freshness)
                    ))
            case .acquire(let lock, _):
                if case .integer(let token)? = own.first {
                    add(rising: token, .token, of: lock, call)
                }
            case .time(let key):
                guard let parts = own.last?.words.compactMap({ Int64($0) }), parts.count == 2 else {
                    break
                }
                add(rising: parts[0] * 1_000_000 + parts[1], .time, of: key, call)
            case .search(let search):
                guard !own.isEmpty else { break }
                if case .array = own[1] { marks[.search] += 1 }
                if let fault = search.fault(in: own) { complain(fault, at: call.answered) }
            case .expire, .indexedWrite: break
            }
        }
        for (key, read) in reads { add(read, of: key) }
        if appends.count > 1 { atomicAppends.append(appends) }
        return reads
    }

    mutating func add(_ read: AppendHistory.Read, of key: String) {
        self[key].reads.append(read)
        switch read.freshness {
        case .linearizable: marks[.read] += 1
        case .bounded: marks[.staleRead] += 1
        case .cached: marks[.cachedRead] += 1
        }
    }

    /// The capture stream may now report a gap, after which its events no longer reproduce the keys.
    mutating func allowCaptureGap() { allowsCaptureGap = true }

    /// Takes the capture stream's next entry: names and values in turn.
    mutating func add(captured entry: [String], at time: UInt64) {
        if allowsCaptureGap, CaptureHistory.isGap(entry) {
            capture = nil
            capturedEvents.removeAll()
        }
        guard capture != nil else { return }
        guard entry.count >= 4 else { return complain("\(entry) was captured", at: time) }
        let (name, key) = (entry[1], entry[3])
        let before = capturedIDs(of: key)
        capture?.replay(entry)
        let after = capturedIDs(of: key)
        if name == "append", before != after.dropLast() {
            complain("a captured append turns \(key) from \(before) into \(after)", at: time)
        }
        capturedEvents[key, default: []].append((name, name == "append" ? after.last : nil))
        marks[
            name == "evicted"
                ? .capturedEviction : name == "expired" ? .capturedExpiry : .capturedEvent] += 1
    }

    private mutating func add(rising value: Int64, _ path: MixedPath, of key: String, _ call: Call)
    {
        let earlier = risingValues[key]?.last {
            ($0.value == value || $0.value > value && $0.call.precedes(call))
                && !(path == .time
                    && corrections.explainsFall(from: $0.value, at: $0.call.sent, by: call.answered))
        }
        if let earlier {
            complain(
                "the \(path.rawValue) of \(key) are \(earlier.value) at \(timeText(earlier.call.answered)), and then \(value)",
                at: call.answered)
        }
        risingValues[key, default: []].append((call, value))
        marks[path] += 1
    }

    private subscript(key: String) -> AppendHistory {
        get {
            keys[key]
                ?? AppendHistory(mustStay: !evictsAllKeys && MixedDrawer.Kind(of: key) == .lasting)
        }
        set { keys[key] = newValue }
    }

    private func capturedIDs(of key: String) -> [Int] {
        guard let field = capture?.values[key]?.first, field.hasPrefix("value=") else { return [] }
        return AppendHistory.ids(in: field.dropFirst("value=".count))
    }

    // MARK: Judging

    /// The first faults. Each key's last read must have been sent after `settledAt`, when no key changed any more.
    func judge(bound: DeliveryBound, settledAt: UInt64) -> [String] {
        var found = faults + (capture?.faults.map { "in the capture stream, \($0)" } ?? [])
        var events = SortedMap<String, [EventHistory.Event]>()
        for (key, history) in keys {
            if let fault = history.fault(bound: bound) ?? captureFault(of: key) {
                found.append("\(key) \(fault)")
            }
            events[key] = knownEvents(of: key, bound: bound, settledAt: settledAt)
        }
        for appends in atomicAppends {
            let areStored = appends.filter { self[$0.key].mustStay }.map {
                finalIDs(of: $0.key).contains($0.id)
            }
            if areStored.contains(true), areStored.contains(false) {
                found.append("only a part of \(appends) is stored")
            }
        }
        found += subscribers.compactMap(Self.lifetimeFault)
        var records = subscribers
        for index in records.indices {
            records[index].deliveries.removeAll { events[$0.subject] == nil }
        }
        if let fault = EventHistory(events: events, subscribers: records, bound: bound).fault {
            found.append(fault)
        }
        return Array(found.prefix(3))
    }

    private func finalIDs(of key: String) -> [Int] {
        self[key].reads.last { $0.freshness == .linearizable }?.ids ?? []
    }

    private func captureFault(of key: String) -> String? {
        guard let capture else { return nil }
        let stored = finalIDs(of: key)
        let isOmitted = MixedDrawer.Kind(of: key) == .ballast
        guard stored.isEmpty == (capture.values[key] == nil),
            isOmitted || stored == capturedIDs(of: key)
        else { return "is \(stored), but \(capture.values[key] ?? []) by its captured events" }
        let ids = capturedEvents[key]?.compactMap(\.id) ?? []
        if let id = ids.first(where: { self[key].write($0) == nil }) {
            return "has a captured event of the refused write \(id)"
        }
        for write in self[key].writes where !isOmitted {
            guard let id = write.id, case let count = ids.count(where: { $0 == id }),
                count > 1 || count == 0 && write.call.answered != HistoryEntry.openEnd
            else { continue }
            return "has \(count) captured events of write \(id)"
        }
        return nil
    }

    /// A key's events by its final value, or else by the capture stream; `nil` if neither tells.
    private func knownEvents(of key: String, bound: DeliveryBound, settledAt: UInt64)
        -> [EventHistory.Event]?
    {
        let history = self[key]
        var all = capturedEvents[key] ?? []
        if history.mustStay {
            all = finalIDs(of: key).enumerated().flatMap { position, id in
                ((position == 0 ? ["new"] : []) + (history.write(id)?.events ?? [])).map {
                    ($0, id)
                }
            }
        } else if capture == nil {
            return nil
        }
        // An event happened after all earlier ones were requested, and before any later one was acknowledged.
        let writes = all.map { $0.id.flatMap(history.write) }
        return all.indices.map { position in
            let later = writes[position...].compactMap { $0 }
            let executed = later.filter { !(bound.shipsCommands && $0.mayBeShipped) }
            return EventHistory.Event(
                name: all[position].name,
                sent: writes[...position].compactMap { $0?.call.sent }.max() ?? 0,
                doneBy: later.map(\.call.answered).reduce(settledAt, min),
                executedBy: executed.map(\.call.answered).reduce(settledAt, min))
        }
    }

    /// Of any key, `new` must follow each removal and nothing else.
    private static func lifetimeFault(_ subscriber: SubscriberRecord) -> String? {
        var lastEvents = SortedMap<String, String>()
        // Events from before the confirmation arrive right behind it.
        let start = subscriber.startsPerShard ? subscriber.confirmed + .milliseconds(500) : 0
        for event in subscriber.deliveries where event.time >= start {
            if let last = lastEvents[event.subject],
                ["del", "expired", "evicted"].contains(last) != (event.text == "new")
            {
                return "\(subscriber) heard \(last) and then \(event.text) of \(event.subject) at "
                    + timeText(event.time)
            }
            lastEvents[event.subject] = event.text
        }
        return nil
    }
}
