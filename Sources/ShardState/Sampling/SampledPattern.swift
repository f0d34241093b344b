import Commands
import Primitives
import RESP
import Telemetry

/// Keys that a command reaches without naming them. No loan can fetch those, so ``KeyOwnership`` refuses it if a rule matches one.
struct SampledPattern: Equatable, Sendable {
    let command: String
    /// What all those keys begin with.
    let start: [UInt8]

    /// The text before the first wildcard.
    static func start(of pattern: [UInt8]) -> [UInt8] {
        Array(pattern.prefix { !#"*?[\"#.utf8.contains($0) })
    }

    static func concernsDatabase(_ command: Command) -> Bool {
        switch command.sessionCommand {
        case .keys?, .scan?, .dbsize?, .randomkey?, .flushdb?, .flushall?: true
        default: false
        }
    }

    /// Those of `SORT`, or of a command on the whole database.
    static func all(in request: borrowing Request, _ command: Command) -> [Self] {
        var starts: [[UInt8]] = []
        if concernsDatabase(command) {
            let pattern =
                command.sessionCommand == .keys
                ? KeySamples.name(of: request[1]) : values(of: "match", in: request).last ?? []
            starts = [Self.start(of: pattern)]
        } else if command.isSort {
            let keys = [KeySamples.name(of: request[1])] + values(of: "store", in: request)
            for pattern in sortPatterns(in: request) {
                guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { continue }
                let start = Array(pattern[..<star])
                let tag = SlotID.hashTag(of: start.span)
                // Names that are equal up to the end of their hash tag stay together under any rule.
                if tag.count < start.count,
                    keys.allSatisfy({ $0.starts(with: start[...tag.upperBound]) })
                {
                    continue
                }
                starts.append(start)
            }
        }
        return starts.map { Self(command: command.fullName, start: $0) }
    }

    static func sortPatterns(in request: borrowing Request) -> [[UInt8]] {
        values(of: "by", in: request) + values(of: "get", in: request)
    }

    private static func values(of option: String, in request: borrowing Request) -> [[UInt8]] {
        var values: [[UInt8]] = []
        for index in stride(from: 3, to: min(request.count, SampledKeys.argumentLimit), by: 1)
        where request[index - 1].equalsIgnoringCase(text: option) {
            values.append(KeySamples.name(of: request[index]))
        }
        return values
    }
}

extension SampledPattern {
    /// A pattern that stands for one key.
    init(command: String, key: [UInt8]) {
        self.init(command: command, start: PrefixCover.prefix(ofOnly: key))
    }
}
