import Primitives
import ShardState

/// Keeps the ``ClientBudget`` informed of the sessions' buffers.
extension Connections {
    /// Counts a client's buffers again.
    @inline(never)
    package mutating func recount(_ index: SessionIndex) {
        // A failover or a lost link abandons replies in the middle.
        if sessions[index].hasNoPendingReplies
            || budgetTime.milliseconds(since: sessions[index].arrivingAt) > abandonedMilliseconds
        {
            sessions[index].arrivingByteCount = 0
        }
        if sessions[index].unsentByteCount == 0 { sessions[index].pushedByteCount = 0 }
        var use = sessions[index].bufferUse
        if use.isHeld { use.awaitedByteCount = awaitedByteCount(of: index) }
        guard sessions[index].isBudgeted || !use.isSmall else { return }
        sessions[index].isBudgeted = !use.isSmall
        budget.addDuplicates(sessions[index].replies.chunks.setCounted(!use.isSmall))
        budget.record(use, of: index)
        if budget.holdsReplies { probesReplies = true }
    }

    /// Recounts all holders, and resumes those that no longer need to wait.
    package mutating func reviewBudget(now: Instant, into outbox: inout Outbox) {
        budgetTime = now
        for index in budget.holders { recount(index) }
        budget.review(now: now)
        let former = outputPauseByteCount
        outputPauseByteCount =
            budget.holdsReplies ? ClientBudget.smallByteCount : usualPauseByteCount
        if former < outputPauseByteCount { for index in budget.holders { wake(index) } }
        for index in budget.holders
        where sessions[index].isPaused && sessions[index].unsentByteCount > 0
            && sessions[index].waitReason != nil && !sessions[index].isClosing
        {
            resumeInput(of: index, into: &outbox)
        }
    }

    /// The clients that must be closed to meet the budget, and what each holds.
    package mutating func takeStalledHolders(mayHoldJob: (_ lastCommand: Int) -> Bool) -> [(
        index: SessionIndex, byteCount: Int
    )] {
        var budget = exchange(&self.budget, with: ClientBudget())
        let stalled = budget.takeStalled(
            now: budgetTime, mayHoldJob: { mayHoldJob(sessions[$0].client?.lastCommand ?? -1) },
            release: { sessions[$0].replies.chunks.setCounted(false) })
        self.budget = budget
        return stalled
    }

    /// A part of a forwarded reply has arrived. `byteCount` is the reply's size with its first part, and the negative size with its last.
    package mutating func noteArriving(byteCount: Int, for index: SessionIndex) {
        if budgetTime.milliseconds(since: sessions[index].arrivingAt) > abandonedMilliseconds {
            sessions[index].arrivingByteCount = 0
        }
        sessions[index].arrivingAt = budgetTime
        sessions[index].arrivingByteCount = max(0, sessions[index].arrivingByteCount + byteCount)
        recount(index)
    }

    /// Discards a reply that must wait for the budget, and the memory that it took.
    package mutating func postpone(_ reply: consuming OpenReply, of index: SessionIndex) {
        replyByteCountInTurn += writer.replyByteCount
        sessions[index].heldReplyByteCount = writer.replyByteCount
        cancelReply(reply)
        writer.buffer.removeAll()
        let output = exchange(&sessions[index].output, with: ByteBuffer())
        sessions[index].output.append(contentsOf: output)
    }
}

extension ByteBuffer {
    /// Empties a client's buffer. The budget doesn't see empty buffers, so only a small one keeps its memory.
    @inline(__always)
    mutating func releaseContents() {
        removeAll()
        if capacity > ClientBudget.keptByteCount { self = ByteBuffer() }
    }
}

extension Session {
    fileprivate var bufferUse: ClientBudget.Use {
        guard isOpen, hasSocket, client?.isEvictionExempt == false, client?.isExporting == false
        else { return ClientBudget.Use() }
        let isAnswered = hasNoPendingReplies
        // Replies that wait behind an earlier one are left out: holding that one for their sake would never end.
        return ClientBudget.Use(
            requestByteCount: input.count + transaction.byteCount
                + (isAnswered ? 0 : forwardedByteCount),
            replyByteCount: output.count + replies.chunks.byteCount + arrivingByteCount,
            pushByteCount: unreadPushByteCount,
            receivedByteCount: receivedByteCount, deliveredByteCount: deliveredByteCount,
            isInputAwaited: waitReason == nil && isAnswered && !hasInputEnded,
            isOutputUnread: unsentByteCount > 0,
            isHeld: waitReason == .requestMemory || isPaused && unsentByteCount > 0)
    }
}

/// After this long without a part, a forwarded reply no longer counts as arriving.
private let abandonedMilliseconds = 1000
