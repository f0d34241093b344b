/// A backup lists parameters as alternating names and values.
extension [String] {
    /// The names with their values. A trailing name without a value is ignored.
    var namedValues: [(name: String, value: String)] {
        stride(from: 0, to: count - 1, by: 2).map { (self[$0], self[$0 + 1]) }
    }

    /// The first value of the parameter `name`.
    func value(named name: String) -> String? { namedValues.first { $0.name == name }?.value }
}
