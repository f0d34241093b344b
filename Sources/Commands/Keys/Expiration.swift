import Keyspace
import RESP

/// When a key is to end, as an argument says it.
package struct Expiration {
    package enum Unit {
        case seconds
        case milliseconds
    }

    /// Which argument the number is.
    let argument: Int
    package let unit: Unit
    /// Whether it counts from now; else from the epoch.
    package let isRelative: Bool

    package init(argument: Int, unit: Unit, isRelative: Bool) {
        self.argument = argument
        self.unit = unit
        self.isRelative = isRelative
    }

    /// What the option `word` says of the number that argument `argument` is; `nil` when it is no such option.
    package init?(_ word: Span<UInt8>, argument: Int) {
        if word.isKeyword("ex") {
            self.init(argument: argument, unit: .seconds, isRelative: true)
        } else if word.isKeyword("px") {
            self.init(argument: argument, unit: .milliseconds, isRelative: true)
        } else if word.equalsIgnoringCase("exat") {
            self.init(argument: argument, unit: .seconds, isRelative: false)
        } else if word.equalsIgnoringCase("pxat") {
            self.init(argument: argument, unit: .milliseconds, isRelative: false)
        } else {
            return nil
        }
    }

    /// The deadline on the shard's clock, for commands that want a positive time.
    package func deadline(
        _ request: borrowing Request, command: String, now: Int64, correction: ClockCorrection
    ) throws(CommandError) -> Int64 {
        let time = try request[argument].integerArgument()
        guard time > 0 else { throw .invalidExpireTime(command) }
        return try Self.deadline(
            time, unit, isRelative, command: command, now: now, correction: correction)
    }

    /// `time` on the shard's clock; it may be in the past.
    package static func deadline(
        _ time: Int64, _ unit: Unit, _ isRelative: Bool, command: String, now: Int64,
        correction: ClockCorrection
    ) throws(CommandError) -> Int64 {
        let (scaled, overflow) = time.multipliedReportingOverflow(by: unit == .seconds ? 1000 : 1)
        let (deadline, carry) = scaled.addingReportingOverflow(isRelative ? now : 0)
        guard !overflow, !carry else { throw .invalidExpireTime(command) }
        // The highest value stands for no deadline at all.
        return min(isRelative ? deadline : correction.stamp(of: deadline), .max - 1)
    }
}
