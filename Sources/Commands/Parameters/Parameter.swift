import Primitives

/// A parameter that `CONFIG GET` shows (Redis 7.0: "Redis configuration").
package struct Parameter: Sendable {
    /// What setting it does here.
    package enum Effect: Equatable, Sendable {
        /// It takes effect on every node of the cluster.
        case works
        /// It takes the place of a setting on the node that is asked, until that reads its settings again.
        case ofNode
        /// It is stored for the whole cluster and ignored, which is safe for this reason.
        case ignored(Reason)
        /// It says what is so on the node that is asked, and can't be set: `refusal` says so.
        case fixed(refusal: String)
        /// It says what is so, and can be set to that only: Redis could change it while it runs.
        case settled
    }

    /// Why ignoring a parameter misleads nobody.
    package enum Reason: CaseIterable, Sendable {
        /// It trades speed against memory, disk space or log volume inside Redis.
        case tuning
        /// Martlet always gives the protection that it can ask for.
        case alwaysOn
        /// It has no effect on a standalone Redis primary without replicas either.
        case otherRole
    }

    package typealias Overridable = (limits: NodeLimits, growth: GrowthSettings)

    package let name: String
    /// An older name, which Redis shows as a parameter of its own.
    package let alias: String?
    package let kind: ParameterKind
    /// Its value while nobody has set it, as Redis writes it.
    package let standard: String
    package let effect: Effect
    /// What it does here, for the docs; empty where ``effect`` says it all.
    package let note: String
    /// Reads the node setting that applies until the parameter is set, if there is one.
    package private(set) var setting: (@Sendable (Overridable) -> String)?

    init(
        _ name: String, alias: String? = nil, _ kind: ParameterKind, _ standard: String,
        _ effect: Effect, note: String = ""
    ) {
        self.name = name
        self.alias = alias
        self.kind = kind
        self.standard = standard
        self.effect = effect
        self.note = note
    }

    /// A parameter that overrides a node setting, and has that setting's default.
    init(
        _ name: String, _ kind: ParameterKind,
        overriding setting: @escaping @Sendable (Overridable) -> String, note: String
    ) {
        self.init(name, kind, setting((NodeLimits(), GrowthSettings())), .works, note: note)
        self.setting = setting
    }

    /// Whether `CONFIG SET` stores it in the cluster metadata.
    package var isStored: Bool {
        switch effect {
        case .works, .ignored: true
        case .ofNode, .fixed, .settled: false
        }
    }

    /// Its name in the metadata and in backups. Where older releases stored and ignored it under its own name, such a value stays ignored.
    package var storedName: String {
        switch name {
        case "min-replicas-to-write": ParameterTable.minReplicasKey
        case "maxmemory-clients": "enforced-maxmemory-clients"
        default: name
        }
    }

    static let immutable = Effect.fixed(refusal: "can't set immutable config")
    static let protected = Effect.fixed(refusal: "can't set protected config")
}

/// Why a value can't be a parameter's: what Redis says behind the parameter's name.
package struct ParameterError: Error, Equatable, Sendable {
    package let text: String

    package init(_ text: String) { self.text = text }
}
