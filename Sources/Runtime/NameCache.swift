import EventLoop
import Primitives

/// Numeric addresses of the names that packets are sent to. Confined to its loop.
final class NameCache {
    /// Names move (containers are restarted), so they are looked up again after this.
    private static let freshMilliseconds = 2000
    private static let limit = 1024

    private struct Entry {
        var found: SocketAddress?
        var askedAt: Instant
        var failure: Failure?
        /// All usable addresses of the name, and the one that a packet last came from.
        var candidates: [Address] = []
        var lastSender: Address?
    }

    /// Why a name leads nowhere, and since when.
    struct Failure {
        var reason: String
        var since: Instant
    }

    private let loop: Loop
    private var entries = SortedMap<Address, Entry>()
    private var hasAmbiguousNames = false

    init(loop: Loop) { self.loop = loop }

    /// `nil` when the last look-up has found an address, and while none has ended.
    func failure(of address: Address) -> Failure? { entries[address]?.failure }

    /// Prefers the sender among the addresses of its name: a node may listen on only one of them.
    func notePacket(from sender: Address) {
        guard hasAmbiguousNames else { return }
        for name in entries.keys where entries[name]?.candidates.contains(sender) == true {
            entries[name]?.lastSender = sender
            entries[name]?.found = SocketAddress(sender)
        }
    }

    /// Calls `use` with the address: at once if it is known, later if it must be looked up first,
    /// never if the name is unknown or has no address that is fit.
    func find(
        _ address: Address, now: Instant, where isFit: @escaping (SocketAddress) -> Bool,
        _ use: @escaping (SocketAddress) -> Void
    ) {
        if let numeric = SocketAddress(address) {
            use(numeric)
            return
        }
        let known = entries[address]
        if let found = known?.found { use(found) }
        if let known, now.milliseconds(since: known.askedAt) < Self.freshMilliseconds { return }
        if known == nil, entries.count >= Self.limit { entries = SortedMap() }
        entries[address, default: Entry(askedAt: now)].askedAt = now
        loop.resolve(address) { [weak self] result in
            guard let self else { return }
            switch result {
            case .success(let addresses):
                let (usable, lastSender) = (addresses.filter(isFit), entries[address]?.lastSender)
                guard let first = usable.first(where: { $0.address == lastSender }) ?? usable.first
                else {
                    return note("it has no address that listen.peer can reach", of: address)
                }
                if usable.count > 1 { hasAmbiguousNames = true }
                entries[address]?.candidates = usable.map(\.address)
                entries[address]?.found = first
                entries[address]?.failure = nil
                if known?.found == nil { use(first) }
            case .failure(let error): note(error.reason, of: address)
            }
        }
    }

    private func note(_ reason: String, of address: Address) {
        let since = entries[address]?.failure?.since ?? SystemClock.now().boot
        entries[address]?.failure = Failure(reason: reason, since: since)
    }
}
