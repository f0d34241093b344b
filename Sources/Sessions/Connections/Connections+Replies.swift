import Commands
import Keyspace
import Primitives
import RESP
import ShardState

/// Replies: each is begun, written into ``Connections/writer``, and ended, which puts it in its place among its client's.
extension Connections {
    // MARK: Hot path

    /// Gets ``writer`` ready for the reply to a request that has just come.
    package mutating func beginReply(to requester: Requester) -> OpenReply {
        let index = requester.session
        if let sequence = requester.sequence {
            return beginReply(
                ReplyTicket(
                    session: reference(to: index), sequence: sequence,
                    version: sessions[index].version))
        }
        writer.begin(
            version: sessions[index].version, countsErrors: !sessions[index].carriesSubrequests)
        guard sessions[index].hasNoPendingReplies, !sessions[index].muting.isMuted else {
            return OpenReply(.queue, of: index)
        }
        swap(&writer.buffer, &sessions[index].output)
        writer.beginReply()
        return OpenReply(.output, of: index)
    }

    /// Reserves the session's next reply, which comes later.
    @inline(__always)
    package mutating func reserveReply(for requester: Requester) -> ReplyTicket {
        let index = requester.session
        return ReplyTicket(
            session: reference(to: index),
            sequence: requester.sequence ?? sessions[index].replies.append(),
            version: sessions[index].version)
    }

    /// Gets ``writer`` ready for a reply that was reserved; without a ticket, for one that nobody here gets.
    @inline(never)
    package mutating func beginReply(_ ticket: ReplyTicket?) -> OpenReply {
        beginReplyInPlace(ticket)
    }

    /// The same for a finished reply of that size, which is to be written with ``ReplyWriter/raw(taking:)``.
    package mutating func beginReply(_ ticket: ReplyTicket?, byteCount: Int) -> OpenReply {
        let reply = beginReplyInPlace(ticket)
        guard byteCount >= OutputChunks.largeByteCount, let ticket, let index = reply.recipient,
            sessions[index].hasSocket
        else { return reply }
        cancelReply(reply)
        writer.beginReply()
        return OpenReply(.large, of: index, sequence: ticket.sequence)
    }

    /// ``beginReply(_:)`` without a call, for a run of writes.
    @inline(__always)
    package mutating func beginReplyInPlace(_ ticket: ReplyTicket?) -> OpenReply {
        guard let ticket else {
            writer.begin(version: .two, isDiscarding: true)
            return OpenReply(.nowhere, of: SessionIndex(0))
        }
        guard let index = session(ticket.session) else {
            writer.begin(version: ticket.version, isDiscarding: true)
            return OpenReply(.nowhere, of: ticket.session.index, sequence: ticket.sequence)
        }
        var isMuted = false
        if !sessions[index].muting.isIdle {
            if sessions[index].muting.captures(ticket.sequence) {
                return beginCapturedReply(ticket)
            }
            isMuted = sessions[index].muting.mutes(ticket.sequence)
        }
        writer.begin(
            version: ticket.version, isDiscarding: isMuted,
            countsErrors: !sessions[index].carriesSubrequests)
        guard !sessions[index].isRemote, sessions[index].replies.head == ticket.sequence else {
            return OpenReply(.reserved, of: index, sequence: ticket.sequence)
        }
        swap(&writer.buffer, &sessions[index].output)
        writer.beginReply()
        return OpenReply(.outputInTurn, of: index, sequence: ticket.sequence)
    }

    @inline(never)
    private mutating func beginCapturedReply(_ ticket: ReplyTicket) -> OpenReply {
        writer.begin(version: ticket.version)
        return OpenReply(.large, of: ticket.session.index, sequence: ticket.sequence)
    }

    /// The reply is written. That of another loop's or node's connection goes to `outbox`.
    @inline(never)
    package mutating func endReply(_ reply: consuming OpenReply, into outbox: inout Outbox) {
        endReplyInPlace(reply, into: &outbox)
    }

    /// The same without a call, for a read and for a run of writes.
    @inline(always)
    package mutating func endReplyInPlace(_ reply: consuming OpenReply, into outbox: inout Outbox) {
        let (destination, index, sequence) = reply.end()
        if writer.isTooLong { replaceTooLongReply() }
        replyByteCountInTurn += writer.replyByteCount
        switch destination {
        case .output:
            swap(&writer.buffer, &sessions[index].output)
            listForOutput(index)
            return
        case .outputInTurn:
            if writer.isError { noteError(of: index) }
            sessions[index].replies.advance(into: &writer.buffer)
            swap(&writer.buffer, &sessions[index].output)
            listForOutput(index)
            wake(index)
            if sessions[index].isClosing, sessions[index].hasNoPendingReplies {
                finishClosing(index, into: &outbox)
            }
            return
        case .nowhere: return
        case .receipt: break
        case .large: return endLargeReply(sequence, of: index, into: &outbox)
        case .queue: appendWritten(to: index)
        case .reserved:
            if writer.isError { noteError(of: index) }
            if sessions[index].isRemote {
                sendToOrigin(sequence, of: index, into: &outbox)
            } else {
                sessions[index].replies.store(writer.buffer, sequence: sequence)
            }
        }
        writer.buffer.removeAll()
    }

    @inline(never)
    private mutating func sendToOrigin(
        _ sequence: UInt64, of index: SessionIndex, into outbox: inout Outbox
    ) {
        guard case .flow(let address) = sessions[index].origin else {
            preconditionFailure("a remote session has no channel")
        }
        sessions[index].unloggedReplies.note(writer.buffer, sequence: sequence)
        outbox.sendReply(&writer.buffer, sequence: sequence, to: address)
    }

    @inline(never)
    private mutating func endLargeReply(
        _ sequence: UInt64, of index: SessionIndex, into outbox: inout Outbox
    ) {
        if sessions[index].muting.captures(sequence) {
            if writer.isError { noteError(of: index) }
            sessions[index].muting.capturedReply = writer.buffer.take()
        }
        var output = exchange(&sessions[index].output, with: ByteBuffer())
        sessions[index].replies.store(
            large: writer.buffer.take(), sequence: sequence, output: &output)
        sessions[index].output = output
        listForOutput(index)
        wake(index)
        if sessions[index].isClosing, sessions[index].hasNoPendingReplies {
            finishClosing(index, into: &outbox)
        }
    }

    /// Delivers a finished reply as the oldest pending one, bypassing ``writer``. ``endDeliveries(to:)`` must follow the last one.
    ///
    /// - Returns: `false`, and nothing is done, for an error or a client that mutes replies or is closing.
    @inline(always)
    package mutating func deliverInTurn(_ reply: Span<UInt8>, to index: SessionIndex) -> Bool {
        guard reply[0] != UInt8(ascii: "-"), sessions[index].takeInTurn(reply) else { return false }
        replyByteCountInTurn += reply.count
        return true
    }

    package mutating func endDeliveries(to index: SessionIndex) {
        listForOutput(index)
        wake(index)
    }

    /// Ends one of several replies that share an ``OpenReply``, and begins the next.
    @inline(__always)
    package mutating func continueReplies() {
        replyByteCountInTurn &+= writer.replyByteCount
        writer.beginReply()
    }

    /// Discards what is written of the reply: it is written again later.
    package mutating func cancelReply(_ reply: consuming OpenReply) {
        let (destination, index, _) = reply.end()
        writer.dropReply()
        switch destination {
        case .output, .outputInTurn: swap(&writer.buffer, &sessions[index].output)
        case .nowhere, .receipt, .queue, .reserved, .large: break
        }
    }

    /// Adds the writer's reply behind the pending ones. When there are none it goes to the output: the command may
    /// have ended a `CLIENT REPLY OFF`.
    @inline(never)
    private mutating func appendWritten(to index: SessionIndex) {
        if sessions[index].muting.isMuted {
            guard sessions[index].muting.captures(sessions[index].replies.next) else { return }
            sessions[index].muting.capturedReply = writer.buffer.take()
        } else if sessions[index].hasNoPendingReplies {
            sessions[index].output.append(contentsOf: writer.buffer)
            listForOutput(index)
        } else {
            sessions[index].replies.append(ready: writer.buffer)
        }
    }

    /// Replaces a reply that is too long by an error: the writer has left out a part of it.
    @inline(never)
    mutating func replaceTooLongReply() {
        replyByteCountInTurn += writer.replyByteCount
        writer.replaceTooLong(by: CommandError.replyTooLong(writer.byteLimit).text)
    }

    /// Hands out a whole reply that was written for no session of this loop.
    package mutating func takeWritten() -> [UInt8] {
        if writer.isTooLong { replaceTooLongReply() }
        return writer.buffer.take()
    }

    /// Looks whether the error in ``writer`` is one that a failover has caused.
    @inline(never)
    private mutating func noteError(of index: SessionIndex) {
        let text = writer.errorBeginning
        if sessions[index].hasSocket, text.hasPrefix("UNCERTAIN ") { unknownOutcomeCount += 1 }
        closeIfFailover(text, index)
    }

    /// A request of the session has been used.
    @inline(__always)
    package mutating func requestUsed(by index: SessionIndex) {
        guard !sessions[index].muting.isIdle else { return }
        sessions[index].muting.commandUsed(
            head: sessions[index].replies.head, next: sessions[index].replies.next)
    }
}
