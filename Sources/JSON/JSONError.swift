/// Why a text, a path or an operation on a document was refused.
package struct JSONError: Error, Equatable, Sendable {
    /// The text of the error reply, without its code.
    package let message: String

    package init(_ message: String) { self.message = message }

    @inline(never)
    static func invalidText(_ reason: StaticString, at offset: Int) -> JSONError {
        JSONError("invalid JSON at offset \(offset): \(reason)")
    }

    @inline(never)
    static func textTooDeep(at offset: Int) -> JSONError {
        JSONError(
            "invalid JSON at offset \(offset): more than \(JSONLimits.depth) levels of nesting")
    }

    static func invalidPath(_ reason: StaticString, at offset: Int) -> JSONError {
        JSONError("invalid path at offset \(offset): \(reason)")
    }

    static func unsupported(_ features: StaticString, at offset: Int) -> JSONError {
        JSONError("unsupported path at offset \(offset): Martlet has no \(features)")
    }

    package static let tooDeep = JSONError(
        "the document would be nested more than \(JSONLimits.depth) levels deep")
    package static let pathTooLong = JSONError(
        "the path exceeds \(JSONLimits.pathByteCount >> 10) KiB")
    static let pathTooDeep = JSONError(
        "the path is nested more than \(JSONLimits.pathDepth) levels deep")
    package static let documentTooLarge = JSONError(
        "the document would exceed \(JSONLimits.byteCount >> 20) MiB")
    package static let replyTooLarge = JSONError(
        "the reply would exceed \(JSONLimits.byteCount >> 20) MiB")
    package static let tooManyNodes = JSONError(
        "a step of the path visits more than \(JSONLimits.nodeCount) values")
    package static let tooMuchWork = JSONError(
        "the command is too expensive for a document of this size; use a more specific path")
    /// The work has passed ``WorkMeter/pauseLimit``. Clients never see this error.
    package static let paused = JSONError("the command was paused")
}
