import Primitives
import ShardState

/// Keeps the ``ClientBudget`` informed of the sessions' buffers.
extension Connections {
    /// Counts a client's buffers again.
    @inline(never)
    package mutating func recount(_ index: SessionIndex) {
        let use = sessions[index].bufferUse
        guard sessions[index].isBudgeted || !use.isSmall else { return }
        sessions[index].isBudgeted = !use.isSmall
        budget.record(use, of: index, now: budgetTime)
        if budget.holdsReplies { probesReplies = true }
    }

    /// Recounts all holders, and lets those go on whose output need no longer wait.
    package mutating func reviewBudget(now: Instant) {
        budgetTime = now
        for index in budget.holders { recount(index) }
        budget.review(now: now)
        let former = outputPauseByteCount
        outputPauseByteCount =
            budget.holdsReplies ? ClientBudget.smallByteCount : usualPauseByteCount
        if former < outputPauseByteCount { for index in budget.holders { wake(index) } }
    }

    /// The clients that must be closed to meet the budget, and what each holds.
    package mutating func takeStalledHolders(patienceFactor: (_ lastCommand: Int) -> Int) -> [(
        index: SessionIndex, byteCount: Int
    )] {
        var budget = exchange(&self.budget, with: ClientBudget())
        let stalled = budget.takeStalled(now: budgetTime) {
            patienceFactor(sessions[$0].client?.lastCommand ?? -1)
        }
        self.budget = budget
        return stalled
    }

    /// A forwarded reply of this size has begun to arrive in parts, or with a negative size has ended.
    package mutating func noteArriving(byteCount: Int, for index: SessionIndex) {
        sessions[index].arrivingByteCount = max(0, sessions[index].arrivingByteCount + byteCount)
        recount(index)
    }

    /// Discards a reply that must wait for the budget, and the memory that it took.
    package mutating func postpone(_ reply: consuming OpenReply, of index: SessionIndex) {
        replyByteCountInTurn += writer.replyByteCount
        cancelReply(reply)
        writer.buffer.removeAll()
        let output = exchange(&sessions[index].output, with: ByteBuffer())
        sessions[index].output.append(contentsOf: output)
    }
}

extension Session {
    fileprivate var bufferUse: ClientBudget.Use {
        guard isOpen, hasSocket, client?.isEvictionExempt == false, client?.isExporting == false
        else { return ClientBudget.Use() }
        let isAnswered = hasNoPendingReplies
        return ClientBudget.Use(
            requestByteCount: input.count + transaction.byteCount
                + (isAnswered ? 0 : forwardedByteCount),
            replyByteCount: output.count + replies.heldByteCount
                + (isAnswered ? 0 : arrivingByteCount),
            receivedByteCount: receivedByteCount, deliveredByteCount: deliveredByteCount,
            isInputAwaited: waitReason == nil && isAnswered && !hasInputEnded,
            isOutputUnread: unsentByteCount > 0, isHeld: waitReason == .requestMemory)
    }
}
