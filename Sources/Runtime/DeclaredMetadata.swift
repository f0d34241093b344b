package import Commands
package import Primitives

/// The parameters, users and disabled commands that a node's Redis directives declare.
package struct DeclaredMetadata: Sendable {
    /// Validated values, by canonical name.
    package var parameters = SortedMap<String, String>()
    /// Parameters that were translated to node settings, which must then win over an earlier `CONFIG SET`.
    package var settingParameters: [String] = []
    /// Whether `security.password` must likewise replace the default user's stored passwords.
    package var hasPassword = false
    /// The complete rules of each user.
    package var users = SortedMap<UserName, [[UInt8]]>()
    package var disabledCommands = DisabledCommands()

    package init() {}
}
