import Commands
import Sessions

/// What follows a round of a ``SpreadSweep`` or a ``ValidatedRead``.
enum RoundStep {
    case ask(ScatterPlan)
    case answer(ReplyMerger, SubrequestReplies)
    case fail(String)
    /// The rest of a flush, which needs no hold.
    case finish(PartitionStep)
}
