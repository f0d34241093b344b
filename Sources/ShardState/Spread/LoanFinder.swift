import Commands
import Primitives
import RESP

/// Finds the loan steps in consecutive entries of a shard, without applying them. Some may have failed or been repeated.
package struct LoanFinder {
    package struct Step {
        package let kind: KeyLoanStep
        package let loan: UInt64
        package let index: LogIndex
        /// Of each key.
        package let slots: [SlotID]
        /// For `take` and `return`: the last entry that the other shard had applied in full when it read the values. Zero if it read none.
        package let sourceIndex: LogIndex
    }

    package private(set) var steps: [Step] = []
    private var parts = RequestInParts()

    package init() {}

    package mutating func read(_ entry: LogEntry) {
        guard entry.kind == .command else { return }
        let payload = entry.payload
        let bytes = payload.span
        var offset = EntryPayload.headerByteCount
        while let command = try? EntryPayload.command(of: bytes, at: &offset) {
            switch command.kind {
            case .keyLoan: add(bytes.extracting(command.request), at: entry.index)
            case .part: parts.take(bytes.extracting(command.request))
            case .joined:
                let whole = parts.takeWhole()
                add(whole.span, at: entry.index)
            default: break
            }
        }
    }

    private mutating func add(_ bytes: Span<UInt8>, at index: LogIndex) {
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame)
        else { return }
        let request = Request(bytes: bytes, frame: frame)
        let name = String(decoding: request.copy(0), as: UTF8.self)
        guard
            let kind = [KeyLoanStep.lend, .take, .return, .forget].first(where: { $0.name == name }
            ),
            let loan = KeyLoanRequest(kind, request)
        else { return }
        let parcel = try? KeyParcel(decoding: request.copy(3))
        steps.append(
            Step(
                kind: kind, loan: loan.id, index: index,
                slots: loan.names.map { SlotID(key: $0.span) },
                sourceIndex: LogIndex(parcel?.index ?? 0)))
    }
}
