/// A value that is accepted, but probably doesn't do what the operator intended.
package struct SettingWarning: Equatable, Sendable {
    package let key: String
    /// Starts with the key. Never contains a secret: it appears in the log and in the cluster status.
    package let text: String

    package init(key: String, _ reason: String) {
        self.key = key
        text = "\(key): \(reason)"
    }
}
