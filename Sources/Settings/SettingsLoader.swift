package import Primitives

extension NodeSettings {
    /// Puts all that a node is given together: a flag overrides the environment, and that the file.
    ///
    /// - Parameters:
    ///   - path: The file to read, if there is one.
    ///   - contents: Its text, if the caller has read it already.
    ///   - environment: The process's variables; those of ``Setting/variable`` count.
    ///   - flags: `--KEY VALUE` or `--KEY=VALUE` for any ``Setting``.
    ///   - redis: Ranks between the environment and the flags.
    ///   - runtimeParameters: Names that `CONFIG SET` accepts; the error for such a key says so.
    ///   - isProxy: Whether the settings are for `martlet proxy`.
    ///   - files: How the file, and those that secrets name, are read.
    ///   - visitGivenKey: Called with each key whose value comes from the file, the environment or a flag.
    /// - Returns: Settings that a node can start with.
    /// - Throws: ``SettingsError`` with everything that is wrong.
    package static func load(
        file path: String?, contents: String? = nil,
        environment: [(key: String, value: String)] = [], flags: [String] = [],
        redis: RedisSettings = RedisSettings(), runtimeParameters: [String] = [],
        isProxy: Bool = false, files: SettingsFiles = .system,
        visitGivenKey: (String) -> Void = { _ in }
    ) throws(SettingsError) -> NodeSettings {
        var loader = SettingsLoader(files: files, runtimeParameters: runtimeParameters)
        if let path {
            try loader.readFile(path, contents: contents)
        }
        // The container image sets variables for nodes.
        let ignored = isProxy ? Setting.all.filter { !$0.appliesToProxy }.map(\.variable) : []
        loader.readEnvironment(environment.filter { !ignored.contains($0.key) })
        loader.read(redis)
        loader.readFlags(flags)
        guard loader.problems.isEmpty else { throw SettingsError(loader.problems) }
        var settings = loader.settings
        for setting in Setting.all {
            switch loader.origin(of: setting.key) {
            case .file, .environment, .flag: visitGivenKey(setting.key)
            case .standard, .directive: break
            }
        }
        redis.confineDefaultBind(in: &settings, origin: loader.origin(of:))
        redis.confineImageListeners(in: &settings, origin: loader.origin(of:))
        if !isProxy, loader.origin(of: "listen.replica") == .standard {
            settings.addReplicaListener()
            if settings.sentinelListen != nil, settings.plainListen != nil,
                settings.replicaListen == nil
            {
                settings.warnings.append(
                    SettingWarning(
                        key: "listen.replica",
                        "no port can be derived from listen.plain, and StackExchange.Redis reorders commands without one. "
                            + "Set it, or set it to \"off\""))
            }
        }
        if !isProxy { settings.advertiseInterfaceIfAlone() }
        let isDefault = ["listen.cluster", "listen.peer", "listen.admin", "cluster.secret"]
            .allSatisfy { loader.origin(of: $0) == .standard }
        if redis.sharesHost, isDefault {
            settings.clusterListen.port = 0
            settings.peerListen.port = 0
            settings.adminListen.port = 0
        }
        let problems = settings.contradictions(
            isProxy: isProxy, redis: redis, origin: loader.origin(of:))
        guard problems.isEmpty else { throw SettingsError(problems) }
        return settings
    }
}

/// Collects settings from their sources, and all that is wrong with them.
private struct SettingsLoader {
    let files: SettingsFiles
    let runtimeParameters: [String]
    var problems: [SettingProblem] = []
    private var given: [Setting] = []
    private var notes = ReadingNotes()
    private var literals = SortedMap<String, String>()
    private var origins = SortedMap<String, SettingOrigin>()

    init(files: SettingsFiles, runtimeParameters: [String]) {
        self.files = files
        self.runtimeParameters = runtimeParameters
    }

    var settings: NodeSettings {
        var settings = NodeSettings(given: given)
        settings.secretFile = notes.secretFiles["cluster.secret"]
        settings.proxySecretFile = notes.secretFiles["proxy.secret"]
        settings.warnings = notes.warnings
        settings.literals = literals
        return settings
    }

    func origin(of key: String) -> SettingOrigin { origins[key] ?? .standard }

    mutating func readFile(_ path: String, contents: String?) throws(SettingsError) {
        let text: String
        do throws(FileFailure) {
            text = if let contents { contents } else { try files.read(path) }
        } catch {
            throw SettingsError([
                SettingProblem(
                    location: path, found: "a file that can't be read (\(error.reason))",
                    expected: "settings in TOML")
            ])
        }
        for entry in try TOMLDocument.parse(text, name: path) {
            readEntry(entry, prefix: "", origin: .file(path))
        }
    }

    mutating func readEnvironment(_ environment: [(key: String, value: String)]) {
        let variables = environment.sorted { $0.key < $1.key }
        for (name, value) in variables where name.hasPrefix(Setting.variablePrefix) {
            if let setting = Setting.all.first(where: { $0.variable == name }) {
                store(setting.value(ofFlag: value), in: setting, origin: .environment)
            } else if !isServiceLink(name, value: value) {
                let key = name.dropFirst(Setting.variablePrefix.count).lowercased()
                let nearest = nearestKey(to: key, among: Setting.all.map(\.key))
                problems.append(
                    SettingProblem(
                        location: name, found: "an unknown variable",
                        expected: expectation(forUnknown: key),
                        nearest: secret(meantByFileKey: key).map { "\($0.variable)=file:PATH" }
                            ?? nearest.map(Setting.variable(ofKey:))))
            }
        }
    }

    mutating func read(_ redis: RedisSettings) {
        for value in redis.values(over: settings) {
            guard let setting = Setting.all.first(where: { $0.key == value.key }) else {
                preconditionFailure("\(value.key) is not a setting")
            }
            store(
                setting.value(ofFlag: value.text), in: setting, origin: .directive(value.location))
        }
    }

    mutating func readFlags(_ flags: [String]) {
        var rest = flags[...]
        while let flag = rest.popFirst() {
            guard flag.hasPrefix("--"), flag.count > 2 else {
                problems.append(
                    SettingProblem(
                        location: flag, found: "an argument", expected: "--KEY VALUE or --KEY=VALUE"
                    ))
                continue
            }
            let body = flag.dropFirst(2)
            let key = String(body.prefix { $0 != "=" && $0 != " " })
            guard let setting = Setting.all.first(where: { $0.key == key }) else {
                problems.append(unknown(key, origin: .flag))
                // Its values may be secrets.
                while key.count == body.count, rest.first?.hasPrefix("--") == false {
                    rest.removeFirst()
                }
                continue
            }
            if key.count < body.count {
                let text = String(body.dropFirst(key.count + 1))
                store(setting.value(ofFlag: text), in: setting, origin: .flag)
            } else if let text = rest.first, !text.hasPrefix("--") {
                rest.removeFirst()
                store(setting.value(ofFlag: text), in: setting, origin: .flag)
            } else if case .flag = setting.kind {
                store(.flag(true), in: setting, origin: .flag)
            } else {
                problems.append(
                    SettingProblem(
                        location: "--\(key)", found: "no value", expected: setting.expectation))
            }
        }
    }

    private mutating func readEntry(
        _ entry: FoundValue.Entry, prefix: String, origin: SettingOrigin
    ) {
        let key = prefix + entry.key
        if let setting = Setting.all.first(where: { $0.key == key }) {
            store(entry.value, in: setting, origin: origin)
        } else if prefix.isEmpty, Setting.all.contains(where: { $0.section == key }) {
            guard case .table(let entries) = entry.value else {
                problems.append(
                    SettingProblem(
                        location: origin.location(of: key), found: entry.value.description,
                        expected: "a section [\(key)]"))
                return
            }
            for inner in entries {
                readEntry(inner, prefix: key + ".", origin: origin)
            }
        } else {
            problems.append(unknown(key, origin: origin))
        }
    }

    private mutating func store(_ found: FoundValue, in setting: Setting, origin: SettingOrigin) {
        do throws(RefusedValue) {
            var changed = setting
            try changed.read(found, notes: &notes, files: files)
            given.append(changed)
            literals[setting.key] = changed.literal == setting.literal ? nil : changed.literal
            origins[setting.key] = origin
        } catch {
            problems.append(
                SettingProblem(
                    location: origin.location(of: setting.key + error.place), found: error.found,
                    expected: error.expected ?? setting.expectation))
        }
    }

    private func expectation(forUnknown key: String) -> String {
        // Compared as variable names, which ignore case and the kind of separator.
        let variable = Setting.variable(ofKey: key)
        let parameter = runtimeParameters.first { name in
            variable == Setting.variable(ofKey: name)
                || variable == Setting.variable(ofKey: "limits.\(name)")
        }
        guard let parameter else { return "a setting of docs/reference/configuration.md" }
        return "a node setting (\(parameter) is a runtime parameter: set it with CONFIG SET)"
    }

    private func unknown(_ key: String, origin: SettingOrigin) -> SettingProblem {
        let sections = Setting.all.map(\.section).filter { !$0.isEmpty }
        let nearest =
            secret(meantByFileKey: key).map { "\($0.key)=\"file:PATH\"" }
            ?? nearestKey(to: key, among: Setting.all.map(\.key) + sections)
        return SettingProblem(
            location: origin.location(of: key), found: "an unknown key",
            expected: expectation(forUnknown: key), nearest: nearest)
    }
}

/// The secret that an unknown key such as `cluster.secret-file` was meant to set.
private func secret(meantByFileKey key: String) -> Setting? {
    guard ["file", "path"].contains(key.suffix(4).lowercased()) else { return nil }
    let nearest = nearestKey(to: String(key.dropLast(4)), among: Setting.all.map(\.key))
    return Setting.all.first { $0.isSecret && $0.key == nearest }
}

/// Whether a variable is one of those that Kubernetes gives every container for each service: for a service called
/// `martlet`, `MARTLET_SERVICE_HOST` and `MARTLET_PORT_6379_TCP_ADDR` are among them.
///
/// `MARTLET_PORT` is one too, as `tcp://10.0.0.1:6379`. With a number it was meant as a setting.
private func isServiceLink(_ name: String, value: String) -> Bool {
    let isLink =
        name.wholeMatch(
            of:
                /MARTLET(_.+)?_(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)/
        ) != nil
    return isLink
        || name.hasSuffix("_PORT")
            && ["tcp://", "udp://", "sctp://"].contains { value.hasPrefix($0) }
}
