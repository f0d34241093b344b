import Commands
import Primitives
import Topology

/// What a client asks to change of the users. The control plane works out what that comes to, whenever the metadata has changed.
package struct UserRequest: Sendable {
    package enum Kind {
        case set(UserName, rules: [[UInt8]])
        case remove([UserName])
    }

    package let kind: Kind
    /// The digest of this node's `security.password`.
    package let setting: PasswordDigest?

    package init(kind: Kind, setting: PasswordDigest?) {
        self.kind = kind
        self.setting = setting
    }

    /// - Throws: The error to answer.
    package func edits(of metadata: borrowing ClusterMetadata) throws(CommandError) -> [UserChange
        .Edit]
    {
        let users = metadata.users
        switch kind {
        case .set(let name, let rules):
            let allowsChannels = metadata.parameters["acl-pubsub-default"] == "allchannels"
            var user =
                users[name].map { User(decoding: $0.rules) }
                ?? (name == .standard ? .standard : User(allowsChannels: allowsChannels))
            try user.change(by: rules, allowsChannels: allowsChannels, setting: setting)
            return [UserChange.Edit(name, from: users[name], to: user.encode())]
        case .remove(let names):
            // Also those that this node doesn't know: it may be behind.
            var edits = SortedMap<UserName, UserChange.Edit>()
            for name in names { edits[name] = UserChange.Edit(name, from: users[name], to: nil) }
            return edits.values
        }
    }

    /// What the client is answered when these edits are made; `nil`: `OK`.
    package func count(of edits: [UserChange.Edit]) -> Int? {
        guard case .remove = kind else { return nil }
        return edits.count { $0.former != UserRecord.digest(of: nil) }
    }
}

/// What a client can have changed in the metadata.
package enum MetadataRequest: Sendable {
    case parameters([ParameterValue])
    case users(UserRequest)

    package var changesDurability: Bool {
        guard case .parameters(let values) = self else { return false }
        return values.contains { $0.name == DurabilityRules.parameterName }
    }
}
