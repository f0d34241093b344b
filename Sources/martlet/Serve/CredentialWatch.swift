import EventLoop
import FoundationEssentials
import Glibc
import NodeProtocol
import Primitives
import Runtime
import Settings
import Telemetry
import Topology

/// Keeps a node's secrets and certificates as their files have them, on a thread of its own. What can't be used is reported, and
/// the node goes on with what it has.
///
/// Sendable: ``shared`` is only touched under the lock, and all else by one thread at a time.
final class CredentialWatch: @unchecked Sendable {
    typealias Log = @Sendable (LogLevel, String) -> Void

    private struct Shared {
        var credentials = NodeCredentials()
        var changes: [([ParameterValue], done: @Sendable (String?) -> Void)] = []
    }

    /// What files held when they were taken over, and at the last look.
    private struct Watched<Contents: Equatable> {
        var used: Contents
        var seen: Contents

        init(_ contents: Contents) { (used, seen) = (contents, contents) }

        /// Only what two looks have seen counts: a file may be half written, or its partner not yet.
        mutating func hasChanged(to contents: Contents) -> Bool {
            defer { seen = contents }
            guard contents != used, contents == seen else { return false }
            used = contents
            return true
        }
    }

    private let lock = Lock()
    private var shared = Shared()
    private let log: Log
    /// What cluster clients connect to.
    private let host: String
    /// A proxy advertises no host, and the cluster status does not cover its certificate.
    private let isProxy: Bool
    private var credentials = NodeCredentials()
    /// What is wanted; ``credentials`` has what is in use.
    private var tls: TLSSettings
    private let initialSettings: NodeSettings
    /// About the secrets in use, which may differ from those in the file.
    private var secretWarning: String?
    private var secretPath: String?
    private var secretFile = Watched<[UInt8]?>(nil)
    private var tlsFiles = Watched<[[UInt8]?]>([])
    private var problems: (settings: String?, secrets: String?, tls: String?)

    private static let secretKey = "cluster.secret"
    private static let lookMilliseconds = 1000

    /// A certificate that has expired keeps no node from starting: its copies are needed.
    init(_ settings: NodeSettings, isProxy: Bool = false, log: @escaping Log) throws(TLSFailure) {
        (self.log, tls, secretPath) = (log, settings.tls, settings.secretFile?.path)
        initialSettings = settings
        self.isProxy = isProxy
        secretWarning = Self.secretWarning(of: settings)
        host = settings.clusterAddress.host
        credentials.secrets = Self.secrets(of: settings)
        credentials.tls = tls
        tlsFiles = Watched(readTLSFiles())
        credentials.context = tls.mode == .off ? nil : try TLSContext(serving: tls)
        credentials.warnings = warnings
        shared.credentials = credentials
    }

    /// What the node goes by at present.
    var current: NodeCredentials { lock.withLock { shared.credentials } }

    /// Why clients refuse the present certificate.
    var invalidity: String? { Self.invalidity(of: current.context, current.tls) }

    /// Why cluster clients refuse the present certificate, though others may take it.
    var mismatch: String? { mismatch(of: current.context) }

    /// See ``NodeConfiguration/changeTLS``.
    func change(_ values: [ParameterValue], done: @escaping @Sendable (String?) -> Void) {
        lock.withLock {
            shared.changes.append((values, done))
            lock.signal()
        }
    }

    /// Begins to watch, for as long as the process lives.
    ///
    /// - Parameters:
    ///   - publish: Is told of each change.
    ///   - reload: Reads the settings again, after SIGHUP; `nil` where they can't be read twice.
    /// - Throws: When there can be no more threads.
    func start(
        publish: @escaping @Sendable (NodeCredentials) -> Void,
        reload: @escaping @Sendable () -> Result<NodeSettings, SettingsError>?
    ) throws(SystemError) {
        if let invalidity { log(.error, invalidity) }
        if let mismatch { log(.warning, mismatch) }
        if credentials.secrets.count > 1 { logSecrets() }
        try WorkerThread(name: "credentials") { [self] in
            var hangup = Hangup()
            while true {
                let changes = lock.withLock {
                    if shared.changes.isEmpty { lock.wait(milliseconds: Self.lookMilliseconds) }
                    defer { shared.changes = [] }
                    return shared.changes
                }
                let former = credentials
                let failures = changes.map { set($0.0) }
                if hangup.hasCome(), let settings = reload() {
                    take(settings)
                } else if changes.isEmpty {
                    look()
                }
                credentials.problem = [problems.settings, problems.secrets, problems.tls]
                    .compactMap { $0 }.joined(separator: "; ")
                credentials.warnings = warnings
                for warning in credentials.warnings where !former.warnings.contains(warning) {
                    log(.warning, warning)
                }
                if credentials != former {
                    lock.withLock { shared.credentials = credentials }
                    publish(credentials)
                }
                for (change, failure) in zip(changes, failures) { change.done(failure) }
            }
        }.detach()
    }

    private var warnings: [String] {
        initialSettings.warnings.filter { $0.key != Self.secretKey }.map(\.text)
            + [secretWarning, chainWarning, isProxy ? credentials.expiryWarning : nil].compactMap {
                $0
            }
    }

    private func look() {
        if let secretPath, secretFile.hasChanged(to: Self.contents(of: secretPath)),
            !Self.isStream(secretPath)
        {
            do throws(FileFailure) {
                let file = try SecretFile(secretPath)
                use(
                    secrets: ([file.first] + file.others).map { Array($0.utf8) },
                    comments: file.comments,
                    warning: file.warning.map { SettingWarning(key: Self.secretKey, $0).text })
            } catch {
                problems.secrets = report("cluster.secret names \(error.reason)")
            }
        }
        // A certificate may become valid, and a file readable.
        if tlsFiles.hasChanged(to: readTLSFiles())
            || problems.tls != nil && tlsFiles.seen == tlsFiles.used
        {
            useWantedTLS()
        }
    }

    private func take(_ settings: Result<NodeSettings, SettingsError>) {
        switch settings {
        case .failure(let error):
            let text = error.description.split(separator: "\n").joined(separator: " ")
            problems.settings = report("the settings can't be reloaded: \(text)")
        case .success(let settings):
            (problems.settings, tls, secretPath) = (nil, settings.tls, settings.secretFile?.path)
            logChangesNeedingRestart(in: settings)
            use(
                secrets: Self.secrets(of: settings), comments: settings.secretFile?.comments ?? [],
                warning: Self.secretWarning(of: settings))
            tlsFiles = Watched(readTLSFiles())
            useWantedTLS()
        }
    }

    private func logChangesNeedingRestart(in settings: NodeSettings) {
        for setting in Setting.all where setting.section != "tls" && setting.key != Self.secretKey {
            guard settings.literals[setting.key] != initialSettings.literals[setting.key] else {
                continue
            }
            let advice =
                setting.key == "security.password"
                ? "; ACL SETUSER default changes the password at once" : ""
            log(.warning, "\(setting.key) has changed, but is only read at startup\(advice)")
        }
    }

    private func report(_ problem: String) -> String {
        if credentials.problem.firstRange(of: problem) == nil {
            log(.error, "keeping the previous credentials: \(problem)")
        }
        return problem
    }

    // MARK: Secrets

    private static func secrets(of settings: NodeSettings) -> [[UInt8]] {
        guard let secret = settings.secret else { return [] }
        return ([secret] + (settings.secretFile?.others ?? [])).map { Array($0.utf8) }
    }

    private static func secretWarning(of settings: NodeSettings) -> String? {
        settings.warnings.first { $0.key == secretKey }?.text
    }

    private func use(secrets listed: [[UInt8]], comments: [String], warning: String?) {
        problems.secrets = nil
        // A comment that has served as the secret stays accepted while it is in the file, so that it can be rotated out.
        let retiring = credentials.secrets.filter { secret in
            let visible = secret.dropFirst(ByteOrderMark.byteCount(in: secret.span))
            return !listed.contains(secret) && comments.contains { $0.utf8.elementsEqual(visible) }
        }
        let secrets = listed + retiring
        // Without it the node would be cut off from all others.
        guard credentials.secrets.first.map(secrets.contains) ?? true else {
            problems.secrets = report(
                "cluster.secret lacks the secret that is in use, and takes effect with the next start. To change it "
                    + "without an outage, add the new one in a second line first")
            return
        }
        secretWarning =
            retiring.isEmpty
            ? warning
            : "\(Self.secretKey): a comment in its file is still accepted as a secret; remove it once no node uses it"
        guard secrets != credentials.secrets else { return }
        credentials.secrets = secrets
        logSecrets()
    }

    private func logSecrets() {
        let marks = credentials.secrets.map {
            hexadecimal(UInt64(ClusterSecret($0).mark), digitCount: 4)
        }
        log(
            .info,
            "cluster.secret: \(marks[0]) is used, and \(marks.joined(separator: ", ")) accepted")
    }

    // MARK: TLS

    /// - Returns: Why nothing was changed.
    private func set(_ values: [ParameterValue]) -> String? {
        var settings = credentials.tls
        for value in values { settings.set(parameter: value.name, to: value.value) }
        if let failure = use(settings) { return failure }
        (tls, problems.tls) = (settings, nil)
        tlsFiles = Watched(readTLSFiles())
        return nil
    }

    private func useWantedTLS() { problems.tls = use(tls).map(report) }

    /// - Returns: Why nothing was changed.
    private func use(_ settings: TLSSettings) -> String? {
        let paths = [settings.certificatePath, settings.keyPath, settings.authorityPath]
        if settings.mode != .off, let path = paths.compactMap({ $0 }).first(where: Self.isStream) {
            return "\(path) is no regular file"
        }
        let context: TLSContext?
        do throws(TLSFailure) {
            context = settings.mode == .off ? nil : try TLSContext(serving: settings)
        } catch {
            return error.description
        }
        if let invalidity = Self.invalidity(of: context, settings) { return invalidity }
        if context != nil || credentials.context != nil {
            let until =
                context?.expiry.map { ", certificate valid until \(Self.date($0))" } ?? ""
            log(.info, "TLS is \(settings.modeName)\(until)")
        }
        if let mismatch = mismatch(of: context) { log(.warning, mismatch) }
        (credentials.tls, credentials.context) = (settings, context)
        return nil
    }

    private func mismatch(of context: TLSContext?) -> String? {
        !isProxy && context?.isFor(host: host) == false
            ? "tls.cert-file is not for \(host), which the node advertises: cluster clients that check it will refuse it"
            : nil
    }

    private static func invalidity(of context: TLSContext?, _ settings: TLSSettings) -> String? {
        guard let leaf = context?.validities.first, let path = settings.certificatePath else {
            return nil
        }
        return dateProblem(of: leaf).map { "the certificate in tls.cert-file \(path) \($0)" }
    }

    /// Only a warning: whether a client needs an issuer's certificate depends on the roots that it trusts.
    private var chainWarning: String? {
        for (index, validity) in (credentials.context?.validities ?? []).enumerated().dropFirst() {
            guard let problem = Self.dateProblem(of: validity) else { continue }
            return "tls.cert-file: certificate \(index + 1) of the chain \(problem); "
                + "clients that need it will reject the chain. Replace or remove it"
        }
        return nil
    }

    private static func dateProblem(of validity: TLSContext.Validity) -> String? {
        let now = SystemClock.now().wallMilliseconds / 1000
        if now > validity.end { return "has expired on \(date(validity.end))" }
        return now < validity.start ? "isn't valid before \(date(validity.start))" : nil
    }

    private static func date(_ seconds: Int64) -> String {
        Date(timeIntervalSince1970: Double(seconds)).formatted(.iso8601)
    }

    // MARK: Files

    private func readTLSFiles() -> [[UInt8]?] {
        guard tls.mode != .off else { return [] }
        let directory = tls.authorityDirectory.flatMap { directory in
            (try? FileSystem.names(in: directory))?.sorted().map { directory + "/" + $0 }
        }
        return
            ([tls.certificatePath, tls.keyPath, tls.authorityPath].compactMap { $0 }
            + (directory ?? []))
            .map(Self.contents(of:))
    }

    /// `nil` of a file that can't be read.
    private static func contents(of path: String) -> [UInt8]? {
        isStream(path) ? [] : try? FileSystem.read(path)
    }

    /// Whether it is a pipe or the like, which has its contents only once.
    static func isStream(_ path: String) -> Bool {
        var facts = stat()
        return unsafe stat(path, &facts) == 0 && facts.st_mode & S_IFMT != S_IFREG
    }
}

extension NodeCredentials {
    /// Whole days until the certificate expires; negative afterwards.
    var certificateDayCount: Int? {
        var shown = Credentials()
        shown.certificateEnd = context?.expiry
        return shown.certificateDayCount(now: SystemClock.now())
    }

    var expiryWarning: String? {
        guard let days = certificateDayCount, days < Credentials.warningDayCount else { return nil }
        return "the TLS certificate "
            + (days < 0 ? "has expired" : "expires within \(days + 1) days")
    }
}
