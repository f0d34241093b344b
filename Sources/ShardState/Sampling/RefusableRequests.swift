import Telemetry

/// The keys that are reached by requests that a spread rule can refuse. One such request decides the advice, so none is left out.
struct RefusableRequests: Sendable {
    private static let prefixLimit = 256

    private var kinds: [(usage: KeySamples.Usage, command: String, cover: PrefixCover)] = []

    var isEmpty: Bool { kinds.isEmpty }

    var strata: [KeySamples.Stratum] {
        kinds.map { usage, command, cover in
            KeySamples.Stratum(
                usage: usage, command: command, count: cover.prefixes.count,
                requests: cover.prefixes.map { [$0] })
        }
    }

    mutating func add(_ pattern: SampledPattern, _ usage: KeySamples.Usage) {
        let index =
            kinds.firstIndex { $0.usage == usage && $0.command == pattern.command } ?? kinds.count
        if index == kinds.count {
            kinds.append((usage, pattern.command, PrefixCover(limit: Self.prefixLimit)))
        }
        kinds[index].cover.add(pattern.start)
    }

    mutating func add(_ other: Self) {
        for (usage, command, cover) in other.kinds {
            for start in cover.prefixes {
                add(SampledPattern(command: command, start: start), usage)
            }
        }
    }
}
