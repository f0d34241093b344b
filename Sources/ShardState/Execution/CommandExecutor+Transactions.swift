import Commands
import Primitives
import RESP

extension CommandExecutor {
    /// Whether a command that the transaction has yet to run satisfies `predicate`, which gets its row.
    func containsQueued(
        in transaction: borrowing Request, where predicate: (Int, borrowing Request) -> Bool
    ) -> Bool {
        var frame = RequestFrame()
        for position in TransactionRequest.queued(in: transaction) ?? 0..<0 {
            let word = transaction[position]
            switch TransactionRequest.Queued(word) {
            case .command?, .condition?, .once?: break
            case .reply?, .denied?, nil: continue
            }
            let bytes = word.extracting(1..<word.count)
            guard let row = parseKept(bytes, into: &frame) else { continue }
            if predicate(row, Request(bytes: bytes, frame: frame)) { return true }
        }
        return false
    }
}

extension CommandError {
    private static let discardedPrefix = "EXECABORT Transaction discarded because of: "

    package static func discardedTransaction(because cause: CommandError) -> CommandError {
        CommandError(discardedPrefix + cause.text)
    }

    /// The cause, if this is a ``discardedTransaction(because:)``; otherwise the error itself.
    package var withoutTransaction: CommandError {
        guard text.hasPrefix(Self.discardedPrefix) else { return self }
        return CommandError(String(text.dropFirst(Self.discardedPrefix.count)))
    }
}
