import Commands
import EventLoop
import NodeProtocol
import Primitives
import Topology

/// Makes the cluster metadata match a node's ``DeclaredMetadata`` at startup.
///
/// The file `declared` lists the names from the previous start, so that removing a directive undoes it. A name enters the file before its
/// change is proposed, and leaves it after its removal has committed. At most one change is in flight, and each is idempotent.
struct MetadataReconciler {
    enum Action {
        case propose(MetadataRequest)
        case admitClients
        case fail(String)
    }

    private enum Step {
        /// Each with the value that applies while the metadata has none.
        case parameters([(wanted: ParameterValue, fallback: String)])
        case user(UserRequest.Kind)
        case password([UInt8])
        /// The default user is no longer declared. It falls back to this node's password, if there is one.
        case defaultUser(password: [UInt8]?)
        /// See ``DeclaredUsersMarker``.
        case marker(isSet: Bool)
        case disabledCommands(DisabledCommands)
    }

    private enum State: Equatable {
        case catchingUp, idle, proposing
        case failed(String)
    }

    /// Event loops count their tickets up from 1.
    static let ticket = UInt64.max

    private static let userPrefix = "user "
    private static let passwordEntry = "requirepass"
    private static let disabledCommandsEntry = "rename-command"

    private let path: String
    private let entries: [String]
    private let hasRemovals: Bool
    private var steps: ArraySlice<Step>
    private var state = State.catchingUp
    /// Why the node is not ready.
    private(set) var obstacle = "clients wait until the Redis directives are applied"

    /// Returns `nil` if neither this start nor the previous one declares anything.
    init?(_ configuration: NodeConfiguration, directory: String) throws(SystemError) {
        guard let declared = configuration.declared else { return nil }
        let settings = configuration.settings
        path = directory + "/declared"
        let stored = try FileSystem.exists(path) ? try FileSystem.read(path) : []
        let former = String(decoding: stored, as: UTF8.self).split(separator: "\n").map(String.init)
        var entries = Array(declared.parameters.keys) + declared.settingParameters
        entries += declared.users.keys.map {
            Self.userPrefix + String(decoding: $0.bytes, as: UTF8.self)
        }
        if declared.hasPassword { entries.append(Self.passwordEntry) }
        if !declared.disabledCommands.isEmpty { entries.append(Self.disabledCommandsEntry) }
        if entries.isEmpty, former.isEmpty { return nil }
        let removed = Set(former).subtracting(entries).sorted()
        if !Set(entries).isSubset(of: former) { try Self.write(entries + removed, to: path) }
        (self.entries, hasRemovals) = (entries, !removed.isEmpty)

        steps = [Self.parameterStep(entries + removed, declared, settings)]
        for entry in removed where entry.hasPrefix(Self.userPrefix) {
            let name = UserName(Array(entry.utf8.dropFirst(Self.userPrefix.utf8.count)))
            steps.append(
                name == .standard
                    ? .defaultUser(password: settings.passwordBytes) : .user(.remove([name])))
        }
        for (name, rules) in declared.users {
            steps.append(.user(.set(name, rules: [Array("reset".utf8)] + rules)))
        }
        if declared.users[.standard] == nil, (entries + removed).contains(Self.passwordEntry) {
            steps.append(settings.passwordBytes.map(Step.password) ?? .defaultUser(password: nil))
        }
        steps.append(.marker(isSet: !declared.users.isEmpty))
        steps.append(.disabledCommands(declared.disabledCommands))
    }

    mutating func metadataCaughtUp() {
        if state == .catchingUp { state = .idle }
    }

    mutating func committed() {
        precondition(state == .proposing, "no change was proposed")
        steps.removeFirst()
        state = .idle
    }

    /// Errors other than `ERR` come from a missing quorum, so the change is proposed again.
    mutating func refused(_ error: String) {
        precondition(state == .proposing, "no change was proposed")
        state = error.hasPrefix("ERR ") ? .failed(String(error.dropFirst(4))) : .idle
    }

    /// Returns `nil` while it waits.
    mutating func next(in metadata: ClusterMetadata, as node: NodeID) -> Action? {
        if case .failed(let reason) = state { return .fail(reason) }
        guard state == .idle, metadata.isFormed, metadata.nodes[node] != nil else { return nil }
        while let step = steps.first {
            if let request = Self.change(for: step, in: metadata, as: node) {
                let featureVersion = Self.featureVersion(for: request)
                guard metadata.featureVersion >= featureVersion else {
                    obstacle =
                        "clients wait, because the Redis directives need feature version \(featureVersion)"
                    return nil
                }
                state = .proposing
                return .propose(request)
            }
            steps.removeFirst()
        }
        // If this fails, the next start repeats the removals.
        if hasRemovals { try? Self.write(entries, to: path) }
        return .admitClients
    }

    private static func parameterStep(
        _ names: [String], _ declared: DeclaredMetadata, _ settings: NodeSettings
    ) -> Step {
        .parameters(
            names.filter { $0 != passwordEntry }.compactMap { ParameterTable.find($0) }.map {
                (parameter: Parameter) -> (wanted: ParameterValue, fallback: String) in
                let name = parameter.name
                let fallback =
                    parameter.setting?((settings.limits, settings.cluster.growth))
                    ?? parameter.standard
                let key = parameter.storedName
                return (ParameterValue(key, declared.parameters[name] ?? fallback), fallback)
            })
    }

    /// Returns `nil` if the metadata matches already, so that an unchanged node can restart on a full disk.
    private static func change(for step: Step, in metadata: ClusterMetadata, as node: NodeID)
        -> MetadataRequest?
    {
        switch step {
        case .parameters(let values):
            let changed = values.filter {
                metadata.parameters[$0.wanted.name] ?? $0.fallback != $0.wanted.value
            }
            return changed.isEmpty ? nil : .parameters(changed.map(\.wanted))
        case .password(let password):
            guard let record = metadata.users[.standard] else { return nil }
            let rules = [Array("resetpass".utf8), [UInt8(ascii: ">")] + password]
            let present = User(decoding: record.rules).resolved(
                setting: PasswordDigest(of: password))
            var wanted = present
            try? wanted.change(by: rules, allowsChannels: false, setting: nil)
            return wanted.words == present.words
                ? nil : change(for: .user(.set(.standard, rules: rules)), in: metadata, as: node)
        case .defaultUser where metadata.nodes.count == 1:
            return change(for: .user(.remove([.standard])), in: metadata, as: node)
        case .defaultUser(let password):
            // Removing its record would open the nodes that have no password of their own.
            guard let password else { return nil }
            let rules =
                ["reset", "on", "~*", "&*", "+@all"].map { Array($0.utf8) } + [
                    [UInt8(ascii: ">")] + password
                ]
            return change(for: .user(.set(.standard, rules: rules)), in: metadata, as: node)
        case .marker(let isSet):
            return DeclaredUsersMarker.change(to: isSet, for: node, in: metadata).map {
                .parameters([$0])
            }
        case .disabledCommands(let commands):
            return DisabledCommandsMarker.change(to: commands, for: node, in: metadata).map {
                .parameters([$0])
            }
        case .user(let kind):
            let request = UserRequest(kind: kind, setting: nil)
            let edits = try? request.edits(of: metadata)
            return edits?.allSatisfy { $0.rules == metadata.users[$0.name]?.rules } == true
                ? nil : .users(request)
        }
    }

    /// The feature version that `CONFIG SET` and `ACL SETUSER` require for the same change.
    private static func featureVersion(for request: MetadataRequest) -> UInt16 {
        guard case .parameters(let values) = request else { return FeatureVersion.users }
        if values.contains(where: { DisabledCommandsMarker.isMarker($0.name) }) {
            return FeatureVersion.disabledCommands
        }
        let featureVersions = [
            ParameterTable.minReplicasKey: FeatureVersion.clusterWideControls,
            "script-work-limit": FeatureVersion.longCommands,
            "maxmemory-policy": FeatureVersion.eviction,
            "maxmemory-databases": FeatureVersion.eviction,
            DurabilityRules.parameterName: FeatureVersion.periodicDatabases,
        ]
        return values.compactMap { featureVersions[$0.name] }.max() ?? FeatureVersion.negotiated
    }

    private static func write(_ entries: [String], to path: String) throws(SystemError) {
        try FileSystem.replace(path, with: entries.flatMap { Array(($0 + "\n").utf8) })
    }
}
