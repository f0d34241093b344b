/// The limits of documents, paths and replies. Writes are refused by them, so a change needs a new feature version.
package enum JSONLimits {
    /// How deeply arrays and objects may be nested in a document.
    package static let depth = 128
    /// The size of a document's canonical text, and of the text in one reply.
    package static let byteCount = 512 << 20
    package static let pathByteCount = 64 << 10
    /// How deeply filters, parentheses and negations may be nested in a path, and groups in a regular expression.
    package static let pathDepth = 32
    /// The characters, anchors and operators of a regular expression, with its repetitions expanded.
    package static let regexSize = 10_000
    /// How many values one step of a path may select or visit.
    package static let nodeCount = 8 << 20
    /// The work that any command may do, in the units of ``WorkMeter``.
    package static let baseWork = 256 << 20
    /// The additional work for each byte of its request and documents.
    package static let workPerByte = 64
}
