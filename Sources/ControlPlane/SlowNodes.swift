import NodeProtocol
import Primitives

/// How long each node takes to answer the others and to write to its disk, and which ones are much slower than the rest.
///
/// A node that is stopped again and again, or has no processor time, still gossips and wins elections. But each write of
/// the shards that it leads waits for it. Only a comparison tells such a node from a busy cluster: where all are
/// slow, none is (docs/decisions/0031). A node whose disk alone is slow counts too: its commits need every other voter of three.
struct SlowNodes: Sendable {
    /// A question to a peer, and how long the last ones took.
    private struct Peer: Sendable {
        var question: UInt64?
        var askedAt = Instant.zero
        /// In milliseconds, the latest last.
        var delays: [Int] = []

        mutating func add(_ milliseconds: Int) {
            if delays.count == sampleCount { delays.removeFirst() }
            delays.append(milliseconds)
        }
    }

    /// What a node has said that it measures: for itself how long its disk takes, for others how long their answers do.
    private struct Report: Sendable {
        var delays: [NodeDelay]
        /// Whether it finds itself slow.
        var isSlow: Bool
        var at: Instant
    }

    /// How a node compares with the others.
    private struct Standing: Sendable {
        var delay: NodeDelay
        /// What the others take.
        var usualMilliseconds = 0
        var isSlow = false
        /// Since when it has been the other thing than ``isSlow`` says.
        var contradictedSince: Instant?
    }

    /// When a node was slow last, and for how long it then had to be fast.
    private struct Lapse: Sendable {
        var at: Instant
        var recoveryMilliseconds: Int
    }

    private var peers = SortedMap<NodeID, Peer>()
    private var reports = SortedMap<NodeID, Report>()
    private var standings = SortedMap<NodeID, Standing>()
    private var lapses = SortedMap<NodeID, Lapse>()
    private var lastQuestion: UInt64 = 0
    private var lastTickAt = Instant.zero

    // MARK: Measuring

    /// Whether this process itself has just stood still. What it measures then says nothing of others.
    private func isLate(_ now: Instant) -> Bool {
        now.milliseconds(since: lastTickAt) > lateMilliseconds
    }

    /// Lets time pass.
    ///
    /// - Parameters:
    ///   - nodes: Those that are there, by gossip. What was measured of others is forgotten.
    ///   - now: The time.
    /// - Returns: Whom to ask now, and the number of the question.
    mutating func questions(to nodes: [NodeID], now: Instant) -> [(node: NodeID, number: UInt64)] {
        let isLate = isLate(now)
        lastTickAt = now
        var questions: [(node: NodeID, number: UInt64)] = []
        peers.removeAll { node, _ in !nodes.contains(node) }
        for node in nodes {
            var peer = peers[node] ?? Peer()
            let waited = now.milliseconds(since: peer.askedAt)
            if peer.question != nil, isLate || waited >= lostMilliseconds {
                peer.question = nil
                if !isLate { peer.add(waited) }
            }
            if peer.question == nil, now >= peer.askedAt.next(multipleOf: intervalMilliseconds) {
                lastQuestion += 1
                peer.question = lastQuestion
                peer.askedAt = now
                questions.append((node, lastQuestion))
            }
            peers[node] = peer
        }
        return questions
    }

    mutating func answered(_ question: UInt64, by node: NodeID, now: Instant) {
        guard peers[node]?.question == question else { return }
        peers[node]?.question = nil
        guard !isLate(now), let askedAt = peers[node]?.askedAt else { return }
        peers[node]?.add(now.milliseconds(since: askedAt))
    }

    /// What this node has measured of others: how much longer than the fastest answer they take. That one took the way
    /// there and back.
    var measured: [NodeDelay] {
        peers.compactMap { node, peer in
            guard peer.delays.count >= sampleCount / 2 else { return nil }
            let way = peer.delays.filter { $0 < lostMilliseconds }.min() ?? 0
            return NodeDelay(node: node, milliseconds: peer.delays.upperQuartile - way)
        }
    }

    /// The fastest recent answer of each peer that has given a few.
    var roundTrips: [DistanceWatch.RoundTrip] {
        peers.compactMap { node, peer in
            let answers = peer.delays.filter { $0 < lostMilliseconds }
            guard answers.count >= leastRoundTripCount, let fastest = answers.min() else {
                return nil
            }
            return DistanceWatch.RoundTrip(
                peer: node, fastest: fastest, upperQuartile: answers.upperQuartile)
        }
    }

    /// A node says what it measures, and whether it finds itself slow.
    mutating func learn(_ delays: [NodeDelay], isSlow: Bool, from node: NodeID, now: Instant) {
        reports[node] = Report(delays: delays, isSlow: isSlow, at: now)
    }

    // MARK: Comparing

    /// Compares the nodes, once a second.
    ///
    /// - Returns: A line for the log about each node that has become slow, or is no longer.
    mutating func compare(now: Instant, label: (NodeID) -> String) -> [(
        level: LogLevel, text: String
    )] {
        reports.removeAll { _, report in
            now.milliseconds(since: report.at) > staleMilliseconds
        }
        var delays = SortedMap<NodeID, [Int]>()
        for (sender, report) in reports {
            for delay in report.delays where delay.node != sender {
                delays[delay.node, default: []].append(delay.milliseconds)
            }
        }
        // More than half of those who ask a node must find it slow: the way between two may be.
        let usual = delays.map { node, values in
            NodeDelay(
                node: node,
                milliseconds: values.sorted()[(values.count - 1) / 2] + diskMilliseconds(of: node))
        }
        let disks = reports.keys.map { diskMilliseconds(of: $0) }.filter { $0 > 0 }.sorted()
        standings.removeAll { node, _ in delays[node] == nil }
        lapses.removeAll { _, lapse in now.milliseconds(since: lapse.at) > relapseMilliseconds }
        var lines: [(level: LogLevel, text: String)] = []
        let sorted = usual.map(\.milliseconds).sorted()
        let middle = (sorted.count - 1) / 2
        for delay in usual where sorted.count > 1 {
            // The median of the others: where half of them are slow too, nobody stands out.
            let others = sorted[delay.milliseconds > sorted[middle] ? middle : middle + 1]
            let othersDisk = disks.count > 2 ? disks[(disks.count - 1) / 2] : nil
            if let line = judge(
                delay, others: others, othersDisk: othersDisk, now: now, label: label)
            {
                lines.append(line)
            }
        }
        return lines
    }

    /// 0 if the node has synced too rarely to tell.
    private func diskMilliseconds(of node: NodeID) -> Int {
        reports[node]?.delays.first { $0.node == node }?.milliseconds ?? 0
    }

    private mutating func judge(
        _ delay: NodeDelay, others: Int, othersDisk: Int?, now: Instant, label: (NodeID) -> String
    ) -> (level: LogLevel, text: String)? {
        var standing = standings[delay.node] ?? Standing(delay: delay)
        defer { standings[delay.node] = standing }
        if standing.isSlow { lapses[delay.node]?.at = now }
        standing.delay = delay
        standing.usualMilliseconds = others
        // It must be faster by half to count as fast again.
        let divisor = standing.isSlow ? 2 : 1
        let isLate = delay.milliseconds >= max(slowMilliseconds, slowFactor * others) / divisor
        // A busy event loop sees its fsyncs complete late, by about as much as it delays its answers.
        let measured = diskMilliseconds(of: delay.node)
        let disk = measured - (delay.milliseconds - measured)
        let hasSlowDisk =
            othersDisk.map { disk >= max(slowDiskMilliseconds, slowDiskFactor * $0) / divisor }
            ?? false
        guard (isLate || hasSlowDisk) != standing.isSlow else {
            standing.contradictedSince = nil
            return nil
        }
        let since = standing.contradictedSince ?? now
        standing.contradictedSince = since
        let recovery = lapses[delay.node]?.recoveryMilliseconds ?? leastRecoveryMilliseconds
        let confirmation = isLate ? confirmationMilliseconds : diskConfirmationMilliseconds
        guard now.milliseconds(since: since) >= (standing.isSlow ? recovery : confirmation) else {
            return nil
        }
        standing.isSlow.toggle()
        standing.contradictedSince = nil
        if standing.isSlow {
            // What makes it slow may be the load that it gets back each time.
            lapses[delay.node] = Lapse(
                at: now,
                recoveryMilliseconds: lapses[delay.node] == nil
                    ? recovery : min(2 * recovery, mostRecoveryMilliseconds))
        }
        return standing.isSlow
            ? (.warning, Self.text(standing, label) + "; it leads no shards until it recovers")
            : (.info, "node \(label(delay.node)) is no longer slow")
    }

    private static func text(_ standing: Standing, _ label: (NodeID) -> String) -> String {
        "node \(label(standing.delay.node)) is slow: network and disk latency is "
            + "\(standing.delay.milliseconds) ms, against \(standing.usualMilliseconds) ms on other nodes"
    }

    /// Whether a node is slow, by what this one knows or by its own word: else one node would give back what the other
    /// hands over.
    func contains(_ node: NodeID) -> Bool { finds(node) || reports[node]?.isSlow == true }

    /// Whether a node is slow by what this one knows.
    func finds(_ node: NodeID) -> Bool { standings[node]?.isSlow == true }

    /// Who is slow and by how much, a line for each. One that is fast again still gets no leadership for a while, but
    /// nobody has to do anything.
    func warnings(label: (NodeID) -> String) -> [String] {
        standings.values.filter { $0.isSlow && $0.contradictedSince == nil }.map {
            Self.text($0, label)
        }
    }
}

/// How often a peer is asked, and how many of its answers count: those of the last twelve seconds.
private let intervalMilliseconds = 500
private let sampleCount = 24
private let leastRoundTripCount = 4
/// After so long there will be no answer.
private let lostMilliseconds = 2_000
/// A tick that comes so late says that this process stood still.
private let lateMilliseconds = 100
/// How long what a node says counts.
private let staleMilliseconds = 3_500
/// A node is slow if it takes this long, and so many times as long as others. One with turns of 50 ms isn't; one that
/// stands still for 150 of every 170 ms takes about 105 ms.
private let slowMilliseconds = 80
private let slowFactor = 8
/// The same for its disk alone, against the median disk. Followers hide such a disk from clients, so there is time to be sure.
private let slowDiskMilliseconds = 20
private let slowDiskFactor = 3
private let diskConfirmationMilliseconds = 10_000
/// For how long it must be slow before it counts as such, and fast before it doesn't. The latter doubles each time it
/// becomes slow again so soon after it was slow.
private let confirmationMilliseconds = 3_000
private let leastRecoveryMilliseconds = 20_000
private let mostRecoveryMilliseconds = 3_600_000
private let relapseMilliseconds = 600_000
