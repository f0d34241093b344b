import Primitives

/// Finds out who is at the address that `martlet cluster join` names, before the node relies on it.
///
/// The address is no seed meanwhile, because a member of another cluster would then stop serving clients. The probe sends
/// only when it is asked, so an abandoned request has no effect.
struct JoinProbe: Sendable {
    /// As many as a client that polls five times a second has outstanding over a slow network.
    private static let nonceLimit = 8

    private var address: Address?
    private var nonces: [UInt64] = []
    private var latest: (answer: BootstrapMessage.Answer, at: Instant)?

    /// Returns the nonce of the next question to `address`.
    mutating func ask(_ address: Address, using generator: inout SeededGenerator) -> UInt64 {
        if address != self.address { self = JoinProbe(address: address) }
        let nonce = generator.next()
        nonces = nonces.suffix(Self.nonceLimit - 1) + [nonce]
        return nonce
    }

    mutating func take(_ answer: BootstrapMessage.Answer, now: Instant) {
        if nonces.contains(answer.nonce) { latest = (answer, now) }
    }

    /// The last answer from the address that was asked last, unless it is older than `milliseconds`.
    func answer(within milliseconds: Int, of now: Instant) -> BootstrapMessage.Answer? {
        latest.flatMap { now.milliseconds(since: $0.at) <= milliseconds ? $0.answer : nil }
    }
}
