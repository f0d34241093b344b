import EventLoop
import Glibc
import Primitives

/// Keeps the ``InventoryReport`` current on a thread of its own, for as long as somebody asks for it.
///
/// Sendable: its state is only accessed under the lock.
package final class InventoryObserver: @unchecked Sendable {
    private static let leaseMilliseconds = 10_000
    private static let measureMilliseconds = 2000

    private let lock = Lock()
    private var latest: (report: InventoryReport, at: Instant)?
    private var askedAt = Instant.zero
    /// `nil` while the thread has it.
    private var idleInventory: Inventory? = Inventory()

    package init() {}

    /// Returns the latest report without waiting, and starts or prolongs the measurements.
    package func report(of surveyor: any ClusterSurveyor) throws -> InventoryReport {
        try lock.withLock {
            askedAt = SystemClock.now().boot
            if let inventory = idleInventory {
                try WorkerThread(name: "inventory") { [self] in
                    run(inventory, InventoryClient(surveyor: surveyor))
                }.detach()
                idleInventory = nil
            }
            var report = latest?.report ?? InventoryReport()
            report.age = latest.map { askedAt.milliseconds(since: $0.at) / 1000 }
            return report
        }
    }

    private func run(_ inventory: Inventory, _ client: InventoryClient) {
        var inventory = inventory
        while lock.withLock({
            SystemClock.now().boot.milliseconds(since: askedAt) < Self.leaseMilliseconds
        }) {
            guard let report = try? inventory.measure(client, now: SystemClock.now()) else { break }
            let start = SystemClock.now().boot
            lock.withLock { latest = (report, start) }
            var millisecondsLeft: Int {
                Self.measureMilliseconds - SystemClock.now().boot.milliseconds(since: start)
            }
            while millisecondsLeft > 0,
                (try? inventory.scan(client, now: SystemClock.now())) == true
            {}
            usleep(UInt32(clamping: millisecondsLeft * 1000))
        }
        lock.withLock { idleInventory = inventory }
    }
}
