import ControlPlane
import EventLoop
import NodeProtocol
import Primitives

/// Renews the ``CopyMarker`` every minute, except during a copy's probation, which it reports instead. Confined to loop 0.
final class CopyWatch {
    private static let renewalMilliseconds = 60_000
    /// Probation normally ends sooner.
    private static let warningMilliseconds = 3_000

    private let context: LoopContext
    private let marker: CopyMarker
    /// A request says whether probation has just ended.
    private let disk: DiskThread<Bool, Void>
    private let warningAt: Instant
    private var renewalAt: Instant
    private var isMarkerCopied: Bool
    private(set) var warning: ClusterWarning?

    /// Blocks for the first renewal: nothing may be acknowledged while an earlier process's marker still matches.
    init(_ context: LoopContext, loop: Loop, now: Instant) throws(SystemError) {
        let marker = CopyMarker(directory: context.directory.path)
        self.context = context
        self.marker = marker
        isMarkerCopied = context.directory.startDoubt == .copy
        warningAt = now.advanced(milliseconds: Self.warningMilliseconds)
        renewalAt = now
        if isMarkerCopied {
            context.log(.info, "the data directory is a copy: checking it against the cluster")
        } else if Self.renew(marker, context) == false {
            context.log(
                .info,
                "the file system has no birth times: copies of the data directory look like the original"
            )
            renewalAt = .distantFuture
        } else {
            renewalAt = now.advanced(milliseconds: Self.renewalMilliseconds)
        }
        disk = try DiskThread(
            name: "copy-marker", loop: loop,
            perform: { endsProbation in
                let hasFailed = Self.renew(marker, context) == nil
                guard endsProbation else { return }
                // This works on a full disk, and spares the next start another probation.
                if hasFailed { try? FileSystem.remove(marker.path) }
                context.log(.info, "the copied data directory has caught up")
            }, completed: { _ in })
    }

    func finish() { disk.finish() }

    func tick(isOnProbation: Bool, now: Instant) {
        guard !(isMarkerCopied && isOnProbation) else {
            if warning == nil, now >= warningAt { warn() }
            return
        }
        guard now >= renewalAt, disk.outstandingCount == 0 else { return }
        renewalAt = now.advanced(milliseconds: Self.renewalMilliseconds)
        disk.submit(isMarkerCopied)
        isMarkerCopied = false
        warning = nil
    }

    private func warn() {
        let text =
            "this node's data directory is a copy and may lack acknowledged writes: until it has caught up, its "
            + "votes count only if all replicas of a shard agree. Start the other nodes. Only if the node has not "
            + "run since the copy was made, you can instead stop it, delete \(marker.path) and start it again"
        warning = ClusterWarning(.copiedDataDirectory, text)
        context.log(.warning, text)
    }

    /// - Returns: The result of ``CopyMarker/renew()``; `nil` after a failure, which leaves the previous marker valid.
    private static func renew(_ marker: CopyMarker, _ context: LoopContext) -> Bool? {
        do throws(SystemError) {
            return try marker.renew()
        } catch {
            context.log(.warning, "the copy marker was not renewed: \(error)")
            return nil
        }
    }
}
