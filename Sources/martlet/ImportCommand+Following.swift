import Admin
import Backup
import CommandLineSupport
import EventLoop
import FoundationEssentials
import Glibc
import Primitives

/// `martlet import redis://…`: what the operator types and reads.
extension ImportCommand {
    func follow() throws {
        guard !verify, !replace else {
            throw CommandFailure(
                .usage,
                verify
                    ? "--verify is for a file: 'redis-cli --rdb dump.rdb' fetches one"
                    : "--replace is for a file. For a server there is --overwrite, which also removes the keys that it lacks"
            )
        }
        let password = try sourcePasswordFile.map {
            try ClusterAccessOptions.password(in: $0, option: "--source-password-file")
        }
        var source = try SourceAccess(url: file, password: password)
        source.sentinelPassword = try sourceSentinelPasswordFile.map {
            try ClusterAccessOptions.password(in: $0, option: "--source-sentinel-password-file")
        }
        if namesTLSServer {
            source.server.tls = try TLSClient(
                options: "--source-", cacert: sourceCacert, cert: sourceCert, key: sourceKey,
                sni: sourceSni,
                insecure: sourceInsecure)
        }
        let access = try options.access()
        if source.namesDatabase {
            Console.print("All databases of the source are imported, not only database 0.")
        }
        let orders = try TypedOrders()
        var omissions: [String] = []
        let tell = teller()
        let follower = Follower(
            source, isSharded: sharded, overwrites: overwrite, directory: spoolDirectory
        ) { event in
            if case .found(let address, let summary) = event {
                omissions += summary.omissions(of: "\(address)").filter { !omissions.contains($0) }
            }
            tell(event)
        }
        let outcome = try follower.run(to: access, orders: orders)
        for group in outcome.leftOut { warn(of: group, "left out, since") }
        // The initial sync reported them, perhaps days ago.
        for text in omissions { Console.error("martlet: warning: \(text)") }
        for refusal in outcome.refusedLibraries {
            Console.error("martlet: left out: the library \(refusal)")
        }
        Console.print(
            "Both are equal: \(counted(outcome.keyCount, "key was", plural: "keys were")) compared, and each later change is copied. "
                + (outcome.whyWritable.map {
                    "No key has changed for a second, but writes are not stopped: \($0)."
                }
                    ?? "The source refuses writes.") + " Move your clients to the cluster now."
        )
        try failIfIncomplete(
            outcome.leftOut, libraryCount: outcome.refusedLibraries.count, "not in the cluster")
    }

    private func warn(of differences: ConfigurationDifferences) {
        if !differences.commands.isEmpty {
            Console.error(
                "martlet: warning: the source's configuration differs, and is not imported. Send the cluster these commands after the cutover:"
                    + differences.commands.map { "\n    \($0)" }.joined()
                    + (differences.lacksPasswords
                        ? "\nAppend each user's >password, or its #hash from the source's ACL LIST."
                        : ""))
        }
        if !differences.unknown.isEmpty {
            Console.error(
                "martlet: warning: not imported, and not compared because CONFIG GET or ACL LIST failed: "
                    + differences.unknown.joined(separator: ", "))
        }
    }

    private func teller() -> (Follower.Event) -> Void {
        let report = options.reporter(Self.text)
        var (copied, copiedAt) = (0, Date())
        var reasons: Set<String> = []
        return { event in
            switch event {
            case .progress(let progress): report(progress)
            case .found(let address, let summary):
                show(summary, of: "\(address)")
                reasons.formUnion(summary.leftOut.map(\.reason))
            case .checkingReplica(let address):
                Console.print("Checking the source's replica \(address).")
            case .following(let removedCount):
                if removedCount > 0 {
                    Console.print(
                        "Keys that the source lacks are removed from the cluster: \(removedCount)."
                    )
                }
                Console.print(
                    "Initial sync is complete; replicating changes. Type cutover when your clients are ready to move."
                )
            case .copied(let count, let waiting):
                guard !options.quiet, count != copied, Date().timeIntervalSince(copiedAt) >= 10
                else { return }
                (copied, copiedAt) = (count, Date())
                Console.error(
                    "following: \(counted(count, "changed key")) copied, \(waiting) waiting")
            case .leftOut(let group):
                if reasons.insert(group.reason).inserted { warn(of: group, "left out, since") }
            case .differing(let group):
                warn(of: group)
                Console.error(
                    "martlet: clients have written to the cluster, it has evicted keys, or the source was flushed or "
                        + "restarted. Type overwrite to make the keys match the source, then cutover. Ctrl-C keeps them"
                )
            case .differingLibraries(let names):
                Console.error(
                    "martlet: function libraries are missing or different on the source: "
                        + "\(names.joined(separator: ", ")). The cluster keeps them. Load them there again, or type "
                        + "overwrite to discard them"
                )
            case .configuration(let differences): warn(of: differences)
            case .trouble(let text): Console.error("martlet: \(text)")
            case .sentinels(let addresses):
                let names = Set(addresses.map(\.description)).sorted()
                Console.print("Sentinels monitor the source: \(names.joined(separator: ", ")).")
            case .stopping(let address, let isReplica, let undo):
                Console.print(
                    (isReplica
                        ? "The replica \(address) refuses writes even if it is promoted."
                        : "\(address) refuses writes from now on.")
                        + " To undo that, send it: \(undo.joined(separator: ", and "))")
            case .persisted(let address):
                Console.print("\(address) has saved that setting in its configuration file.")
            }
        }
    }
}

/// The orders on standard input, which a thread of its own reads.
///
/// Sendable because the list is under the lock.
private final class TypedOrders: Follower.Orders, @unchecked Sendable {
    private let lock = Lock()
    private var orders: [Follower.Order] = []
    private var isAtEnd = false

    init() throws {
        // In the background of a terminal, reading fails and doesn't stop the process.
        signal(SIGTTIN, SIG_IGN)
        try WorkerThread(name: "orders") { self.read() }.detach()
    }

    private func read() {
        var hasCutover = false
        while let line = readLine() {
            let word = line.split(whereSeparator: \.isWhitespace).joined(separator: " ")
                .lowercased()
            if let order = Follower.Order(rawValue: word) {
                lock.withLock { orders.append(order) }
                if order == .cutover { hasCutover = true }
                Console.error("\(word): it begins once the cluster has taken the changes so far")
            } else if !word.isEmpty {
                Console.error("martlet: expected cutover or overwrite")
            }
        }
        lock.withLock { isAtEnd = true }
        guard !hasCutover else { return }
        Console.error(
            "martlet: the input has ended, so this import only follows. For a cutover, start it in a terminal or with a pipe"
        )
    }

    var areOver: Bool { lock.withLock { isAtEnd && orders.isEmpty } }

    func next() -> Follower.Order? { lock.withLock { orders.isEmpty ? nil : orders.removeFirst() } }
}
