import Commands
import Sessions

/// What follows a round of a ``SpreadSweep``, a ``ValidatedRead``, a ``MultiKeyCommand``, a ``ScatteredSort`` or a ``DatabaseCopy``.
enum RoundStep {
    case ask(ScatterPlan)
    case answer(ReplyMerger, SubrequestReplies)
    case fail(String)
    /// The rest of a flush, which needs no hold.
    case finish(PartitionStep)
}
