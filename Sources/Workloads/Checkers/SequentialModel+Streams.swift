/// Streams are lists that only grow, in the order of their IDs; a group hands each entry out once.
extension SequentialModel {
    /// Does a command, if its reply fits.
    ///
    /// - Parameters:
    ///   - operation: The command.
    ///   - entry: The attempt at it; without a reply, whatever it may have done is allowed for.
    ///   - state: Changed.
    /// - Returns: Whether the reply is possible; of no meaning if there is none.
    func perform(
        _ operation: StreamOperation, _ entry: HistoryEntry, on state: inout PartitionState
    ) -> Bool {
        let reply = entry.reply
        switch operation {
        case .add(let key, let value): return add(value, entry, to: &state.cells[key].stream)
        case .range(let key, let isReversed):
            let shown = state.cells[key].stream.entries.map(\.shown)
            return reply == .array(isReversed ? shown.reversed() : shown)
        case .read(let positions, _): return read(positions, entry, from: state)
        case .createGroup:
            guard state.cells[0].stream.group == nil else {
                return reply?.isError("BUSYGROUP") == true
            }
            state.cells[0].stream.group = StreamContents.Group()
            return reply == .simple(.ascii("OK"))
        case .take, .review, .acknowledge, .claim, .pending:
            guard var group = state.cells[0].stream.group else {
                if case .acknowledge = operation { return reply == .integer(0) }
                return reply?.isError("NOGROUP") == true
            }
            let isPossible = perform(operation, entry, on: &group, of: state.cells[0].stream)
            state.cells[0].stream.group = group
            return isPossible
        }
    }

    private func add(
        _ value: [UInt8], _ entry: HistoryEntry, to stream: inout StreamContents
    ) -> Bool {
        let last = stream.entries.last?.id ?? .zero
        // An ID that no reply shows may be any.
        var id = last.next
        if let reply = entry.reply {
            guard case .bulk(let text) = reply, let given = EntryID(text), given > last else {
                return false
            }
            id = given
        }
        stream.entries.append(
            StreamContents.Entry(
                id: id,
                shown: .array([.bulk(id.text), .array([.bulk(.ascii("v")), .bulk(value)])]),
                acknowledged: entry.returned))
        return true
    }

    private func read(
        _ positions: [StreamPosition], _ entry: HistoryEntry, from state: PartitionState
    ) -> Bool {
        guard let reply = entry.reply else { return false }
        var sectionCount = 0
        for position in positions {
            let stream = state.cells[position.key].stream
            let section = reply.section(of: position.key)
            if section != nil { sectionCount += 1 }
            guard let last = position.last else {
                // Where it began to wait can't be seen, but that was not before it was asked for.
                guard let shown = section?.shownEntries else { continue }
                let entries = stream.entries.suffix(shown.count)
                guard section == .array(entries.map(\.shown)), let first = entries.first,
                    first.acknowledged >= entry.invoked
                else { return false }
                continue
            }
            let entries = stream.entries(after: last)
            guard section == (entries.isEmpty ? nil : .array(entries.map(\.shown))) else {
                return false
            }
        }
        return sectionCount == 0 ? reply == .null : reply.elementCount == sectionCount
    }

    /// What follows for single attempts from their replies and from others'.
    ///
    /// Null to a request that could wait means that there was nothing when its time was over. An `XADD` whose own
    /// reply was lost was done if its entry was ever seen, and got the ID that was seen.
    func withImpliedTimesAndReplies(_ history: [HistoryEntry]) -> [HistoryEntry] {
        var history = history
        makeAlikeAttemptsEqual(in: &history)
        for index in history.indices {
            guard case .stream(let operation) = history[index].operation else { continue }
            if history[index].reply == .null, let milliseconds = operation.waitMilliseconds {
                history[index].invoked = expiryBound.earliestEnd(
                    setAt: history[index].invoked, milliseconds: milliseconds)
            }
            if case .add(_, let value) = operation, !history[index].isKnown {
                history[index].reply = shownID(of: value, in: history).map { .bulk($0.text) }
            }
        }
        return history
    }

    /// Whether an `XADD` that nobody has seen is also missing from a full read after it could last take effect. Leaving such
    /// attempts out saves trying all their orders.
    func isUndoneAddition(_ entry: HistoryEntry, in history: [HistoryEntry], settledAt: UInt64)
        -> Bool
    {
        guard case .stream(.add(let key, _)) = entry.operation, !entry.isKnown,
            entry.invoked < settledAt
        else { return false }
        return history.contains { later in
            guard case .stream(.range(key, _)) = later.operation else { return false }
            return later.isKnown && later.invoked > settledAt
        }
    }

    private func shownID(of value: [UInt8], in history: [HistoryEntry]) -> EntryID? {
        for entry in history {
            if let shown = entry.reply?.shownEntries.first(where: { $0.value == value }) {
                return shown.id
            }
        }
        return nil
    }

    // MARK: Groups

    private func perform(
        _ operation: StreamOperation, _ entry: HistoryEntry, on group: inout StreamContents.Group,
        of stream: StreamContents
    ) -> Bool {
        let reply = entry.reply
        switch operation {
        case .take(let consumer, let count, _):
            let taken = stream.entries(after: group.last).prefix(count)
            guard let last = taken.last else { return reply == .null }
            group.last = last.id
            group.pending += taken.map {
                StreamContents.Pending(
                    id: $0.id, consumers: 1 << consumer, deliveryCount: 1...1,
                    delivered: entry.invoked)
            }
            return reply?.section(of: 0) == .array(taken.map(\.shown))
        case .review(let consumer): return review(consumer, entry, &group, stream)
        case .acknowledge(let ids):
            let count = group.pending.count
            group.pending.removeAll { ids.contains($0.id) }
            return reply == .integer(Int64(count - group.pending.count))
        case .claim(let consumer, let ids, let idle):
            return claim(ids, idle, for: consumer, entry, &group, stream)
        case .pending: return reply.map { listPending($0, &group) } ?? false
        case .add, .range, .read, .createGroup:
            preconditionFailure("\(operation) is not about what consumers have")
        }
    }

    /// Shows a consumer what it has, which counts as another delivery.
    private func review(
        _ consumer: Int, _ entry: HistoryEntry, _ group: inout StreamContents.Group,
        _ stream: StreamContents
    ) -> Bool {
        let bit: UInt32 = 1 << consumer
        let shown = entry.reply?.section(of: 0)
        let ids = shown?.shownEntries.map(\.id)
        for index in group.pending.indices where group.pending[index].consumers & bit != 0 {
            let isShown = ids?.contains(group.pending[index].id)
            if group.pending[index].consumers == bit {
                guard isShown ?? true else { return false }
            } else if isShown == nil {
                group.pending[index].mayBeDelivered()
                continue
            }
            if isShown == false {
                group.pending[index].consumers &= ~bit
            } else {
                group.pending[index].deliver(to: bit, at: entry.invoked)
            }
        }
        guard let ids else { return false }
        let own = group.pending.filter { $0.consumers == bit }.map(\.id)
        return ids == own && shown == stream.shown(own)
    }

    /// Gives a consumer what others had for long enough.
    private func claim(
        _ ids: [EntryID]?, _ idle: Int, for consumer: Int, _ entry: HistoryEntry,
        _ group: inout StreamContents.Group, _ stream: StreamContents
    ) -> Bool {
        var claimed = entry.reply?.shownEntries.map(\.id)
        for index in group.pending.indices {
            let pending = group.pending[index]
            guard ids?.contains(pending.id) ?? true else { continue }
            let earliest = expiryBound.earliestEnd(
                setAt: pending.delivered, milliseconds: idle)
            let isOldEnough = idle == 0 || entry.returned >= earliest
            if let place = claimed?.firstIndex(of: pending.id) {
                guard isOldEnough else { return false }
                claimed?.remove(at: place)
                group.pending[index].deliver(to: 1 << consumer, at: entry.invoked)
            } else if claimed != nil {
                // The shard's clock may be late, so that only what needs no time is certain.
                guard idle > 0 else { return false }
            } else if idle == 0 {
                group.pending[index].deliver(to: 1 << consumer, at: entry.invoked)
            } else if isOldEnough {
                group.pending[index].consumers |= 1 << consumer
                group.pending[index].mayBeDelivered()
            }
        }
        guard let reply = entry.reply else { return false }
        let shown = stream.shown(reply.shownEntries.map(\.id))
        guard claimed == [] else { return false }
        return reply == (ids == nil ? .array([.bulk(.ascii("0-0")), shown, .array([])]) : shown)
    }

    private func listPending(_ reply: Reply, _ group: inout StreamContents.Group) -> Bool {
        guard case .array(let rows) = reply, rows.count == group.pending.count else {
            return false
        }
        for (index, row) in rows.enumerated() {
            guard case .array(let columns) = row, columns.count == 4,
                columns[0] == .bulk(group.pending[index].id.text),
                case .bulk(let name) = columns[1],
                let consumer = UInt32(String(decoding: name, as: UTF8.self)),
                case .integer(let count) = columns[3],
                group.pending[index].consumers & (1 << consumer) != 0,
                group.pending[index].deliveryCount.contains(Int(count))
            else { return false }
            group.pending[index].consumers = 1 << consumer
            group.pending[index].deliveryCount = Int(count)...Int(count)
        }
        return true
    }
}

extension StreamContents.Pending {
    fileprivate mutating func deliver(to consumers: UInt32, at time: UInt64) {
        self.consumers = consumers
        deliveryCount = deliveryCount.lowerBound + 1...deliveryCount.upperBound + 1
        delivered = time
    }

    /// Allows for another delivery that may not have happened.
    fileprivate mutating func mayBeDelivered() {
        deliveryCount = deliveryCount.lowerBound...deliveryCount.upperBound + 1
    }
}
