import Commands
import Primitives
import RESP

/// A ``KeyLoanStep`` with its arguments. Its words are the step's name; `id`, `number`, `term` and `rulesVersion` as `UInt64`; the
/// names, each behind its length; and a payload, such as a ``KeyParcel``, or nothing.
package struct KeyLoanRequest {
    /// The most bytes of values in one loan.
    package static var byteLimit: Int { 256 << 20 }
    /// The most keys that one request may borrow.
    package static var keyLimit: Int { 100_000 }
    /// How long a flush may keep requests across shards waiting, so that none sees it on only some shards.
    package static var flushHoldMilliseconds: Int { 2000 }

    package struct ReadTerms {
        /// Whether `read` must return the first value even if it fills more than a page.
        package var returnsFirst: Bool
        /// The work of a slice; 0 if all values travel whole.
        package var sliceWork: Int

        package init(returnsFirst: Bool, sliceWork: Int) {
            (self.returnsFirst, self.sliceWork) = (returnsFirst, sliceWork)
        }

        init(_ number: UInt64) {
            self.init(returnsFirst: number & 1 == 1, sliceWork: Int(number >> 32))
        }

        package var number: UInt64 { UInt64(sliceWork) << 32 | (returnsFirst ? 1 : 0) }
    }

    package let step: KeyLoanStep
    /// The loan; for `void` the last one so far, for `hold` and `fence` a number that is unique to the holder, for `handover` a script time, for `room` the bytes to be stored,
    /// and for `validate` the ``PartVotes/storedCount``.
    package var id: UInt64
    /// For `hold` and `fence`: milliseconds, or 0 to end it. For `scan`: the cursor. For `read` and `slice`: ``ReadTerms``.
    /// For `room` before a move: a slot of the source, plus 1. For `handover`: a fencing token.
    /// For `commit`: the oldest loan that may still be prepared. For `validate`: the ``PartVotes/index``.
    package var number: UInt64
    /// The term in which the sender leads the home shard; 0 unless the step ``KeyLoanStep/isOfLeader``.
    package var term = Term.zero
    /// The shard must have at least this version of the rules.
    package var rulesVersion: UInt64 = 0
    /// Keys; for `void`, the ``name(of:)`` each loan in progress; for `handover`, ``FeedDependency/bytes``.
    package var names: [[UInt8]]

    package init(_ step: KeyLoanStep, id: UInt64 = 0, number: UInt64 = 0, names: [[UInt8]] = []) {
        (self.step, self.id, self.number, self.names) = (step, id, number, names)
    }

    /// Reads all but the payload, and the names only if `readsNames`.
    package init?(_ step: KeyLoanStep, _ request: borrowing Request, readsNames: Bool = true) {
        guard request.count == 4, request[1].count == 32 else { return nil }
        let header = request[1]
        self.init(
            step, id: header.littleEndian(UInt64.self, at: 0),
            number: header.littleEndian(UInt64.self, at: 8))
        term = Term(header.littleEndian(UInt64.self, at: 16))
        rulesVersion = header.littleEndian(UInt64.self, at: 24)
        guard readsNames else { return }
        guard let list = NameList(encoded: request[2]) else { return nil }
        list.visit { names.append([UInt8](copying: $0)) }
    }

    /// With `list`, that takes the place of ``names``.
    package func words(names list: NameList? = nil, payload: [UInt8] = []) -> [[UInt8]] {
        var header: [UInt8] = []
        for field in [id, number, term.rawValue, rulesVersion] {
            header.append(littleEndian: field)
        }
        return [Array(step.name.utf8), header, (list ?? NameList(names)).bytes, payload]
    }

    /// Whether the bytes are the start of a request that carries other shards' values: in a loan, or as replies in a transaction.
    package static func carriesValues(_ bytes: Span<UInt8>) -> Bool {
        carriers.contains { bytes.extracting(first: $0.count).isSame(as: $0.span) }
            || TransactionDecision.isIn(encoded: bytes)
    }

    private static let carriers = [KeyLoanStep.take, .return, .stage].map {
        Array("*4\r\n$\($0.name.utf8.count)\r\n\($0.name)\r\n".utf8)
    }

    package static func name(of loan: UInt64) -> [UInt8] { Array(String(loan).utf8) }

    /// Tells whether a `void` ends a loan.
    var isAbandoned: (_ loan: UInt64) -> Bool {
        let spared = names.compactMap { UInt64(String(decoding: $0, as: UTF8.self)) }
        return { [id] loan in loan <= id && !spared.contains(loan) }
    }

    /// Below every ID of the loan's generation.
    var generationStart: UInt64 { (id >> KeyLedger.numberBitCount) << KeyLedger.numberBitCount }
}

extension DispatchTable.Row {
    package var loanStep: KeyLoanStep? {
        if case .keyLoan(let step)? = script { step } else { nil }
    }
}

extension CommandError {
    static func loanRefusal(_ cause: String) -> Self { CommandError("TRYAGAIN the shard \(cause)") }

    package static let loanTooLarge = CommandError(
        "ERR a request across shards may use \(KeyLoanRequest.keyLimit) spread keys and \(KeyLoanRequest.byteLimit >> 20) MiB of values. "
            + "Split it, give its keys one hash tag, or remove their rule with martlet spread")
}
