import Primitives

/// A time as an operator types it, or pastes it from another program.
package enum TimeExpression: Equatable, Sendable {
    /// `latest` or `now`.
    case latest
    /// Milliseconds since the epoch.
    case instant(Int64)

    private static let units: [(names: [Substring], milliseconds: Int64)] = [
        (["ms", "millisecond", "milliseconds"], 1),
        (["s", "sec", "secs", "second", "seconds"], 1000),
        (["m", "min", "mins", "minute", "minutes"], 60_000),
        (["h", "hr", "hrs", "hour", "hours"], 3_600_000),
        (["d", "day", "days"], 86_400_000),
        (["w", "week", "weeks"], 604_800_000),
    ]

    /// Fails for a time without a zone: the zone of the log that it was copied from is unknown.
    package init?(_ text: String, now: Int64) {
        let words = text.lowercased().split(whereSeparator: \.isWhitespace)
        if words == ["latest"] || words == ["now"] {
            self = .latest
            return
        }
        let line = words.joined(separator: " ")[...]
        let time =
            words.last == "ago"
            ? Self.duration(line.dropLast(3)).map { now - $0 }
            : Self.unixTime(line) ?? Self.calendarTime(line)
        guard let time, time >= 0 else { return nil }
        self = .instant(time)
    }

    /// Reads `5 minutes`, `an hour` or `1h30m`.
    private static func duration(_ text: Substring) -> Int64? {
        var rest =
            text.hasPrefix("a ") || text.hasPrefix("an ") ? "1" + text.drop { $0 != " " } : text
        var total: Int64 = 0
        repeat {
            let digits = take(from: &rest, while: isDigit)
            rest = rest.drop { $0 == " " }
            let name = take(from: &rest, while: \.isLetter)
            rest = rest.drop { $0 == " " }
            guard let count = Int32(digits),
                let unit = units.first(where: { $0.names.contains(name) }),
                total <= highestStamp
            else { return nil }
            total += Int64(count) * unit.milliseconds
        } while !rest.isEmpty
        return total
    }

    /// Reads seconds or milliseconds. Only 10 and 13 digits are accepted, so that a date such as 20260301 is not misread.
    private static func unixTime(_ text: Substring) -> Int64? {
        var rest = text.dropFirst(text.hasPrefix("@") ? 1 : 0)
        let digits = take(from: &rest, while: isDigit)
        if digits.count == 13, rest.isEmpty { return Int64(digits) }
        guard digits.count == 10, rest.isEmpty || rest.removeFirst() == ".",
            rest.allSatisfy(isDigit)
        else { return nil }
        return Int64("\(digits)\(rest)000".prefix(13))
    }

    /// Completes a date, a time and a zone to RFC 3339.
    private static func calendarTime(_ text: Substring) -> Int64? {
        let date = text.prefix("2026-03-01t".count)
        var rest = text.dropFirst(date.count)
        var clock = take(from: &rest) { isDigit($0) || ":.,".contains($0) }
        if clock.count == "09:30".count { clock += ":00" }
        var zone = rest.drop { $0 == " " }
        if ["utc", "gmt", "+0000 utc"].contains(zone) { zone = "z" }
        guard zone == "z" || zone.hasPrefix("+") || zone.hasPrefix("-") else { return nil }
        if zone.count == "+01".count { zone += ":00" }
        return parseTimestamp("\(date)\(clock)\(zone)")
    }

    private static func isDigit(_ character: Character) -> Bool {
        character.isASCII && character.isNumber
    }

    private static func take(from text: inout Substring, while belongs: (Character) -> Bool)
        -> Substring
    {
        let taken = text.prefix(while: belongs)
        text = text[taken.endIndex...]
        return taken
    }
}
