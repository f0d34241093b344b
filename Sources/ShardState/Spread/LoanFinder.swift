import Commands
import Primitives
import RESP

/// Finds the loan steps in consecutive entries of a shard, without applying them. Some may have failed or been repeated.
package struct LoanFinder {
    package struct Step {
        package let kind: KeyLoanStep
        package let loan: UInt64
        package let index: LogIndex
        /// Of each key, and none for `prepare`. For `open` and `commit`, the ends of a part's range; an `open` yields one step for each part.
        package let slots: [SlotID]
        /// For `take` and `return`: the last entry that the other shard had applied in full when it read the values. Zero if it read none.
        /// For `open`: the part's `prepare`. For `commit`: the entry that closed the loan, or zero if it was never opened.
        package let sourceIndex: LogIndex
    }

    private static let kinds = [
        KeyLoanStep.lend, .take, .return, .forget, .prepare, .open, .commit,
    ]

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
            let kind = Self.kinds.first(where: { $0.name == name }),
            let loan = KeyLoanRequest(kind, request)
        else { return }
        let payload = request.copy(3)
        func add(_ slots: [SlotID], after source: UInt64) {
            steps.append(
                Step(
                    kind: kind, loan: loan.id, index: index, slots: slots,
                    sourceIndex: LogIndex(source)))
        }
        if kind == .open {
            for part in (try? LoanDecisions.PreparedRange.all(in: payload)) ?? [] {
                add([part.slots.lowerBound, part.slots.upperBound], after: part.index)
            }
        } else if kind == .commit {
            guard let (slots, outcome) = try? LoanDecisions.Outcome.decode(payload: payload) else {
                return
            }
            add([slots.lowerBound, slots.upperBound], after: outcome.closedAt)
        } else if kind == .prepare {
            add([], after: 0)
        } else {
            let parcel = try? KeyParcel(decoding: payload)
            add(loan.names.map { SlotID(key: $0.span) }, after: parcel?.index ?? 0)
        }
    }
}
