import EventLoop
import NodeProtocol
import Primitives
import Sessions

/// Writes the node's RDB file once. An exporter thread reads snapshots through an internal session, and does all file I/O.
/// Confined to the first event loop.
final class RDBSave {
    private unowned let shell: LoopShell
    private let timer: LoopTimer
    private(set) var session: ConnectionID?
    private var bridge: RDBBridge?
    private var reply: [UInt8] = []

    init(on shell: LoopShell, delayMilliseconds: Int) {
        self.shell = shell
        timer = LoopTimer(loop: shell.loop)
        timer.start(milliseconds: delayMilliseconds) { [self] in start() }
    }

    /// The session has output for the exporter.
    func collectReply() {
        guard let session else { return }
        reply += shell.takeOutput(of: session)
        guard !reply.isEmpty, shell.core.owesNothing(session) else { return }
        bridge?.resume(with: exchange(&reply, with: []))
    }

    /// Closes the session, which stops the exporter, and tells all event loops.
    func finish(_ outcome: RDBSaveOutcome) {
        guard shell.rdbSave === self else { return }
        shell.rdbSave = nil
        bridge.take()?.close()
        timer.close()
        if let session { shell.core.clientClosed(session, now: shell.eventTime()) }
        if case .failed(let reason) = outcome {
            shell.context.log(.error, "the RDB file was not saved: \(reason)")
        }
        for mailbox in shell.mailboxes.dropFirst() { mailbox.post(.rdbSaveEnded(outcome)) }
        shell.core.rdbSaveEnded(outcome, now: shell.eventTime())
        shell.needsEndOfTurn = true
    }

    private func start() {
        guard !shell.isDisconnecting else { return finish(.failed("the node is stopping")) }
        for mailbox in shell.mailboxes.dropFirst() { mailbox.post(.rdbSaveStarted) }
        shell.core.rdbSaveStarted()
        let (id, version) = shell.core.openSaveSession(now: shell.eventTime())
        session = id
        do throws(SystemError) {
            let bridge = RDBBridge(try Mailbox(loop: shell.loop) { [self] in $0.forEach(handle) })
            self.bridge = bridge
            let (save, node) = (shell.context.configuration.saveRDB, shell.nodeID)
            try WorkerThread(name: "rdb-save", isInBackground: true) {
                bridge.end(save(node, version, bridge))
            }.detach()
        } catch {
            finish(.failed(error.description))
        }
    }

    private func handle(_ step: RDBBridge.Step) {
        guard let session else { return }
        switch step {
        case .ask(let bytes):
            shell.needsEndOfTurn = true
            shell.core.clientReceived(session, bytes.span, now: shell.eventTime())
        case .send: preconditionFailure("a save has no socket")
        case .end(let failure?, _): finish(.failed(failure))
        case .end(nil, let lossCount): finish(.saved(lossCount: lossCount))
        }
    }
}
