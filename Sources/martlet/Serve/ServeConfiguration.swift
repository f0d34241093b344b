import FoundationEssentials
import NodeProtocol
import Primitives
import Settings

/// Everything that `martlet serve` was given, in Martlet's syntax or in Redis's.
struct ServeConfiguration: Sendable {
    let settings: NodeSettings
    let redis: RedisTranslation
    let access: SocketOnlyAccess
    /// Where a Redis with the same command line could have left its data.
    let redisDirectories: [String]
    /// Where that Redis would save; `nil` for a node with only Martlet's own settings and no RDB file.
    let rdbLocation: RDBLocation?

    /// The addresses of the standalone port, where Redis would listen.
    var plainListeners: [(name: String, address: Address)] {
        guard let first = settings.plainListen else { return [] }
        let others = redis.settings.otherHosts.map { Address(host: $0.host, port: first.port) }
        return ([first] + others).map { (name: "plain", address: $0) }
    }

    init(
        file: String?, environment: [(key: String, value: String)], flags: [String],
        _ invocation: Invocation
    ) throws(SettingsError) {
        // A pipe can be read only once. The loader reports an unreadable file.
        let bytes = file.flatMap { try? SettingsFiles.bytes(of: $0) }
        var reader = RedisConfigReader()
        var tomlFile = file
        if let file, let bytes, !file.hasSuffix(".toml"), RedisConfigReader.recognizes(bytes) {
            reader.read(bytes, from: file)
            tomlFile = nil
        } else if let file, let bytes, String(validating: bytes, as: UTF8.self) == nil {
            throw SettingsError([
                SettingProblem(
                    location: file, found: "a file that can't be read (not UTF-8)",
                    expected: "settings in TOML")
            ])
        }
        for flag in invocation.redisFlags { reader.read(flag: flag) }
        var redis = RedisTranslation(reader.directives, warnings: reader.warnings)
        let problems = reader.problems + redis.problems
        guard problems.isEmpty else { throw SettingsError(problems) }

        var translated = redis.settings
        translated.sharesHost = invocation.isRedisServer && translated.port?.number ?? 6379 != 6379
        var givenKeys: Set<String> = []
        settings = try NodeSettings.load(
            file: tomlFile, contents: bytes.map { String(decoding: $0, as: UTF8.self) },
            environment: environment, flags: flags, redis: translated,
            runtimeParameters: runtimeParameterNames(), visitGivenKey: { givenKeys.insert($0) })
        redis.settleBind(with: settings, isOverridden: givenKeys.contains("listen.plain"))
        self.redis = redis
        access = SocketOnlyAccess(settings, redis, givenKeys: givenKeys)
        let replacesRedis = invocation.isRedisServer || !reader.directives.isEmpty
        let isDefault = settings.dataDirectory == NodeSettings.standard.dataDirectory
        let former = redis.directory ?? (replacesRedis && isDefault ? "." : settings.dataDirectory)
        redisDirectories =
            [settings.dataDirectory] + (former == settings.dataDirectory ? [] : [former])
        let base = former.hasPrefix("/") ? "" : FileManager.default.currentDirectoryPath
        let parts = "\(base)/\(former)".split(separator: "/").filter { $0 != "." }
        // A backup job keeps copying a file that Redis has left, so `SAVE` must keep it current.
        let hasFile = FileManager.default.fileExists(atPath: former + "/" + redis.rdbName)
        rdbLocation =
            replacesRedis || hasFile
            ? RDBLocation(directory: "/" + parts.joined(separator: "/"), name: redis.rdbName) : nil
    }
}
