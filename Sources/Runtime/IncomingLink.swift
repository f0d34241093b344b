import ControlPlane
import EventLoop
import NodeProtocol
import Primitives

/// A connection that another node's loop has made to send us frames.
///
/// Confined to its loop.
final class IncomingLink {
    /// Names it on its loop.
    let number: Int
    private unowned let shell: LoopShell
    private let backreference = Backreference<IncomingLink>()
    private let connection: TCPConnection
    private let remote: String
    private let openedAt: Instant
    /// Held until the other end has proven the secret.
    private var place: ConnectionPlaces.Place?
    private var handshake: LinkHandshake?
    /// What the handshake has come to, until the node decides whether it lets the other one in.
    private var proposal: LinkAgreement?
    /// Whether the node has been asked and hasn't answered yet.
    private var isAsking = false
    private(set) var agreement: LinkAgreement?
    private var decoder = FrameDecoder()
    /// Storage for the frames of one read.
    private var spareFrames: [PeerFrame] = []
    /// `nil` from an earlier release.
    private var cipher: LinkCipher?
    /// The reads since ``delayAcknowledgementsIfBusy()`` last ran, and when that was.
    private var reads = (count: 0, since: Instant.zero)

    init(
        shell: LoopShell, number: Int, connection: TCPConnection, place: ConnectionPlaces.Place?,
        handshake: LinkHandshake, now: Instant
    ) {
        self.shell = shell
        self.number = number
        self.connection = connection
        self.place = place
        remote = connection.remoteAddress.map(\.host) ?? "an unknown address"
        openedAt = now
        self.handshake = handshake
        connection.onReceive = { [unowned self] _, bytes in received(bytes) }
        backreference.point(to: self)
        connection.onEnd = { [backreference] _, error in backreference.target?.ended(error?.reason)
        }
        connection.limitUnacknowledged(milliseconds: LinkLimits.unacknowledgedMilliseconds)
        connection.resume()
    }

    deinit { backreference.clear() }

    func tick(now: Instant) {
        guard agreement == nil else { return }
        if now.milliseconds(since: openedAt) >= LinkLimits.handshakeMilliseconds {
            ended("handshake timed out")
        } else {
            askForAdmission()
        }
    }

    func close() {
        connection.close()
        guard let peer = agreement?.peer else { return }
        agreement = nil
        shell.mailboxes[0].post(.linkEnded(peer.node, peer.starts.latest))
    }

    /// Closes it in favour of a newer one.
    func makeRoom() { ended("no handshake, and others connected meanwhile") }

    /// Closes it because the node is refused from now on.
    func makeWay() { ended(nil) }

    /// Whether the other end has made this link as the successor of `other`.
    func replaces(_ other: IncomingLink) -> Bool {
        guard let mine = agreement?.peer, let theirs = other.agreement?.peer else { return false }
        return mine.node == theirs.node
            && mine.starts.latest.isSameProcess(as: theirs.starts.latest)
            && mine.loop == theirs.loop && mine.kind == theirs.kind
    }

    private func received(_ bytes: Span<UInt8>) {
        if let node = agreement?.peer.node {
            deliver(bytes, from: node)
        } else {
            shakeHands(bytes)
        }
    }

    private func shakeHands(_ bytes: Span<UInt8>) {
        var output: [UInt8] = []
        do throws(HandshakeFailure) {
            let agreement = try handshake?.receive(bytes, into: &output)
            _ = connection.send(output.span)
            if let agreement, !migrate(agreement) { authenticated(agreement) }
        } catch {
            _ = connection.send(output.span)
            if case .noCommonFeatureVersion(let ours, let theirs) = error,
                theirs.upperBound < ours.lowerBound, let node = handshake?.claimedNode
            {
                shell.mailboxes[0].post(.outdated(node, featureVersion: theirs.upperBound))
            }
            ended("\(error)")
        }
    }

    /// Moves the link to the loop that its frames are for, and returns whether it did.
    private func migrate(_ agreement: LinkAgreement) -> Bool {
        let target = shell.preferredLoop(for: agreement.peer)
        guard target != shell.index, let handshake, let detached = DetachedConnection(connection)
        else { return false }
        shell.mailboxes[target].post(.migratedLink(detached, handshake, agreement))
        shell.incomingEnded(self)
        return true
    }

    /// Continues once the other end has proven the secret.
    func authenticated(_ agreement: LinkAgreement) {
        if agreement.peer.isProxy { return handOver(toProxy: agreement) }
        proposal = agreement
        place = nil
        askForAdmission()
    }

    private func handOver(toProxy agreement: LinkAgreement) {
        guard var handshake, let router = shell.proxyRouter else { return ended(nil) }
        do throws(HandshakeFailure) {
            try router.adopt(connection, number: number, agreement, handshake)
            shell.incomingEnded(self)
        } catch {
            var output: [UInt8] = []
            handshake.refuse(error, into: &output)
            _ = connection.send(output.span)
            ended("\(error)")
        }
    }

    private func askForAdmission() {
        guard !isAsking, let peer = proposal?.peer else { return }
        isAsking = true
        shell.mailboxes[0].post(.linkProven(peer, link: number, loop: shell.index))
    }

    /// The node has decided whether it lets the other one in.
    func decided(_ admission: Admission) {
        isAsking = false
        guard let proposal else { return }
        var output: [UInt8] = []
        switch admission {
        case .undecided: return
        case .refused(let reason):
            let failure = HandshakeFailure.unwelcome(reason)
            handshake?.refuse(failure, into: &output)
            _ = connection.send(output.span)
            ended("\(failure)")
        case .admitted:
            handshake?.admit(into: &output)
            _ = connection.send(output.span)
            let remainder = handshake?.remainder ?? []
            agreement = proposal
            self.proposal = nil
            cipher = handshake?.makeCipher()
            decoder = FrameDecoder(isEncrypted: cipher != nil)
            handshake = nil
            shell.admitted(self)
            secretsChanged(haveLostOne: false)
            if let node = agreement?.peer.node { deliver(remainder.span, from: node) }
        }
    }

    private func deliver(_ bytes: Span<UInt8>, from node: NodeID) {
        var frames = exchange(&spareFrames, with: [])
        var failure: FrameFailure?
        do throws(FrameFailure) {
            if let cipher {
                try cipher.open(bytes) { plain throws(FrameFailure) in
                    try decoder.receive(plain, into: &frames)
                }
            } else {
                try decoder.receive(bytes, into: &frames)
            }
        } catch {
            failure = error
        }
        reads.count &+= 1
        if reads.count == LinkLimits.busyReadCount { delayAcknowledgementsIfBusy() }
        frames.reverse()
        while let frame = frames.popLast() { shell.received(frame, from: node) }
        spareFrames = frames
        if let failure {
            ended(failure.text)
        } else if let cipher, cipher.hasNewProofs {
            cipher.hasNewProofs = false
            if !cipher.isProven(by: shell.secrets) { ended(LinkLimits.noCommonSecret) }
        }
    }

    /// No reply carries this link's acknowledgements, so each message would cause an empty segment. On a quiet link, delaying them
    /// would only lengthen the sender's retransmission timeout.
    @inline(never)
    private func delayAcknowledgementsIfBusy() {
        let now = SystemClock.sinceBoot()
        if now.milliseconds(since: reads.since) < LinkLimits.busyMilliseconds {
            connection.delayAcknowledgements()
        }
        reads = (0, now)
    }

    /// Shows the other end the node's secrets, or ends if that has none of them.
    func secretsChanged(haveLostOne: Bool) {
        guard cipher?.isProven(by: shell.secrets) ?? !haveLostOne else {
            return ended(LinkLimits.noCommonSecret)
        }
        var output: [UInt8] = []
        cipher?.prove(shell.secrets, into: &output)
        _ = connection.send(output.span)
    }

    /// `why`: `nil` when the other end closed an idle connection.
    private func ended(_ why: String?) {
        let subject =
            (agreement ?? proposal).map { "link from node \(shell.label($0.peer.node))" }
            ?? "link from \(remote)"
        let reason = why ?? (agreement == nil ? "it closed during the handshake" : nil)
        close()
        shell.incomingEnded(self)
        if let reason { shell.linkFailed(subject, reason, now: SystemClock.now().boot) }
    }
}
