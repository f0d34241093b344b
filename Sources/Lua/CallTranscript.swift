/// What the commands of a suspended script have answered.
///
/// A run depends only on its arguments and on these answers. So another engine continues the script by running it from its start,
/// without executing the recorded commands again.
package struct CallTranscript: Sendable {
    struct Call {
        /// Where the reply ends in ``CallTranscript/replies``.
        var end: Int
        var work: Int
        var memory: Int
    }

    var replies: [UInt8] = []
    var calls: [Call] = []

    package init() {}

    /// Only for a planted bug: the last command is executed twice.
    package mutating func forgetLastCall() { _ = calls.popLast() }
}
