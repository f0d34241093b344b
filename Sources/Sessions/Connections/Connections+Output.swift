import Primitives
import ShardState

/// Adds pushes to a client's output, and hands that output to its socket.
extension Connections {
    /// Sends a client something that is no reply, ahead of those that are pending. Not while a reply is being written.
    ///
    /// - Returns: `false`, and nothing is sent, when ``Session/unreadPushByteCount`` would exceed `limit`.
    package mutating func push(_ bytes: Span<UInt8>, to index: SessionIndex, limit: Int = .max)
        -> Bool
    {
        push(byteCount: bytes.count, to: index, limit: limit) {
            $0.sessions[index].output.append(copying: bytes)
        }
    }

    /// The same without a copy.
    package mutating func push(_ message: SharedMessage, to index: SessionIndex, limit: Int) -> Bool
    {
        push(byteCount: message.bytes.count, to: index, limit: limit) {
            let earlier = $0.sessions[index].output.take()
            $0.sessions[index].replies.chunks.append(earlier)
            $0.budget.addDuplicates($0.sessions[index].replies.chunks.append(message))
        }
    }

    @inline(always)
    private mutating func push(
        byteCount: Int, to index: SessionIndex, limit: Int, append: (inout Connections) -> Void
    ) -> Bool {
        guard sessions[index].takesRequests else { return true }
        let unreadByteCount = sessions[index].unreadPushByteCount + byteCount
        guard unreadByteCount <= limit else { return false }
        sessions[index].pushedByteCount = unreadByteCount
        append(&self)
        listForOutput(index)
        return true
    }

    /// Hands out the session's unsent bytes.
    ///
    /// - Parameters:
    ///   - index: The session.
    ///   - send: Gets the bytes; says how many of them the socket took.
    /// - Returns: How many it took.
    package mutating func sendOutput(of index: SessionIndex, _ send: (Span<UInt8>) -> Int) -> Int {
        if sessions[index].replies.chunks.byteCount > 0 { return sendChunks(of: index, send) }
        var output = ByteBuffer()
        swap(&output, &sessions[index].output)
        var first = sessions[index].sentByteCount
        let sent = send(output.span.extracting(first..<output.count))
        first += sent
        if first == output.count {
            output.releaseContents()
            first = 0
        } else if first >= output.count / 2 {
            // Moving the rest only when half is sent keeps the cost of a long reply linear.
            output.removeFirst(first)
            first = 0
        }
        swap(&output, &sessions[index].output)
        sessions[index].sentByteCount = first
        if sent > 0 { noteOutput(of: index, taken: sent) }
        return sent
    }

    @inline(__always)
    private mutating func noteOutput(of index: SessionIndex, taken byteCount: Int) {
        sessions[index].noteOutputTaken()
        if sessions[index].isBudgeted {
            sessions[index].deliveredByteCount &+= byteCount
            recount(index)
        }
        wake(index)
    }

    @inline(never)
    private mutating func sendChunks(of index: SessionIndex, _ send: (Span<UInt8>) -> Int) -> Int {
        var total = 0
        while let chunk = sessions[index].replies.chunks.first {
            let sent = send(chunk.span.extracting(sessions[index].sentByteCount...))
            total += sent
            sessions[index].sentByteCount += sent
            guard sessions[index].sentByteCount == chunk.count else { break }
            budget.addDuplicates(sessions[index].replies.chunks.removeFirst())
            sessions[index].sentByteCount = 0
        }
        if total > 0 { noteOutput(of: index, taken: total) }
        let isOutputNext =
            sessions[index].replies.chunks.byteCount == 0 && !sessions[index].output.isEmpty
        return isOutputNext ? total + sendOutput(of: index, send) : total
    }
}
