// Replacements for `#expect` and `#require`. The macros' expansions more than double the time to compile the tests.
// A failure shows the values and the call's source text. `#expect(throws:)` and exit tests have no replacement.
//
// The location is four arguments because `#_sourceLocation` is a macro too.
package import Testing

/// Records a failure unless the condition is true.
package func expect(
    _ condition: Bool, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    if !condition { Failure(fileID, filePath, line, column).record("false", comment()) }
}

/// Records a failure unless `actual == expected`.
package func expect<Value: Equatable>(
    _ actual: Value, equals expected: Value, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    if actual == expected { return }
    Failure(fileID, filePath, line, column).record(actual, "is not", expected, comment())
}

/// Records a failure unless `actual != other`.
package func expect<Value: Equatable>(
    _ actual: Value, differsFrom other: Value, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    if actual != other { return }
    Failure(fileID, filePath, line, column).record(actual, "equals", other, comment())
}

/// Records a failure unless `actual < limit`.
package func expect<Value: Comparable>(
    _ actual: Value, below limit: Value, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    if actual < limit { return }
    Failure(fileID, filePath, line, column).record(actual, "is not below", limit, comment())
}

/// Records a failure unless `actual <= limit`.
package func expect<Value: Comparable>(
    _ actual: Value, atMost limit: Value, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    if actual <= limit { return }
    Failure(fileID, filePath, line, column).record(actual, "exceeds", limit, comment())
}

/// Records a failure unless `actual > limit`.
package func expect<Value: Comparable>(
    _ actual: Value, above limit: Value, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    if actual > limit { return }
    Failure(fileID, filePath, line, column).record(actual, "is not above", limit, comment())
}

/// Records a failure unless `actual >= limit`.
package func expect<Value: Comparable>(
    _ actual: Value, atLeast limit: Value, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    if actual >= limit { return }
    Failure(fileID, filePath, line, column).record(actual, "is below", limit, comment())
}

/// Records a failure unless the value is `nil`.
package func expectNil<Value>(
    _ actual: Value?, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) {
    guard let actual else { return }
    Failure(fileID, filePath, line, column).record("\(actual) is not nil", comment())
}

/// Returns the value. If it is `nil`, records a failure and ends the test.
@discardableResult
package func require<Value>(
    _ value: Value?, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) throws -> Value {
    if let value { return value }
    return try Failure(fileID, filePath, line, column).raise("nil", comment())
}

/// Records a failure and ends the test unless the condition is true.
package func require(
    _ condition: Bool, _ comment: @autoclosure () -> Comment? = nil,
    fileID: String = #fileID, filePath: String = #filePath, line: Int = #line, column: Int = #column
) throws {
    if condition { return }
    return try Failure(fileID, filePath, line, column).raise("false", comment())
}
