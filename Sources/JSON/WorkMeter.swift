/// Counts and limits the work of one command. A unit is one byte scanned or copied, or about a nanosecond.
///
/// The count depends only on the request and the documents, so all replicas refuse the same commands.
package struct WorkMeter: Sendable {
    /// The work of visiting one value, apart from its bytes.
    package static let nodeWork = 16
    /// How many bytes count as one unit when they are skipped or moved in blocks.
    package static let skippedBytesPerUnit = 4

    package private(set) var work = 0
    /// The work at which ``JSONError/paused`` is thrown, so that the caller can start again on another thread.
    package let pauseLimit: Int
    private var inputByteCount = 0

    @inline(__always)
    private var limit: Int { JSONLimits.baseWork + inputByteCount * JSONLimits.workPerByte }

    package init(pauseLimit: Int = .max) { self.pauseLimit = pauseLimit }

    /// Raises the limit for an input of this size.
    ///
    /// - Throws: ``JSONError/paused`` if one pass over the input would be too long. Scans are charged only when they end.
    package mutating func admit(byteCount: Int) throws(JSONError) {
        inputByteCount = min(inputByteCount + byteCount, JSONLimits.byteCount)
        guard work + byteCount <= pauseLimit else { throw .paused }
    }

    /// Refuses a command that is certain to be charged at least `units` before it admits more input.
    func require(_ units: Int) throws(JSONError) {
        guard work + units <= limit else { throw .tooMuchWork }
    }

    @inline(__always)
    package mutating func charge(_ units: Int) throws(JSONError) {
        work += units
        guard work <= pauseLimit else { throw .paused }
        guard work <= limit else { throw .tooMuchWork }
    }
}
