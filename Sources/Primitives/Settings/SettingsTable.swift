/// Collects the declarations of settings, and returns the value of each to the initializer that declares it.
///
/// The stored properties have no initial values, so one without a declaration doesn't compile. They stay plain values,
/// whereas a property wrapper would carry names and documentation into the structs that requests read.
package struct SettingsTable {
    private let given: [Setting]
    private var declared: [Setting] = []

    init(given: [Setting]) { self.given = given }

    /// Every setting with its default.
    package static var declarations: [Setting] {
        var table = SettingsTable(given: [])
        _ = NodeSettings(&table)
        return table.declared
    }

    /// Returns the last value given for `key`, or else the default.
    ///
    /// The documentation lists a section in the order of declaration, unless `after` names an earlier key to follow.
    @inline(never)
    mutating func declare<Value: Sendable>(
        _ key: String, _ type: Setting.Typed<Value>, default standard: Value, after: String? = nil,
        absence: String? = nil, example: String? = nil, _ summary: String
    ) -> Value {
        let previous = after.flatMap { key in declared.firstIndex { $0.key == key } }
        precondition(after == nil || previous != nil, "\(key) follows an undeclared setting")
        declared.insert(
            Setting(
                key: key, kind: type.kind, value: standard, summary: summary, absence: absence,
                example: example), at: previous.map { $0 + 1 } ?? declared.count)
        guard let setting = given.last(where: { $0.key == key }) else { return standard }
        guard let value = setting.value as? Value else {
            preconditionFailure("the value of \(key) is not of type \(Value.self)")
        }
        return value
    }
}

/// For an optional property that initializers must assign: a plain `T?` would silently start as `nil`.
package typealias Explicit<Value> = Value
