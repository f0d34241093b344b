/// Formats milliseconds since the epoch as RFC 3339 in UTC, such as `2026-03-01T09:30:00.250Z`.
package func timestampText(_ milliseconds: Int64) -> String {
    let time = Int(min(max(0, milliseconds), highestStamp))
    var (year, month, day) = (1970, 1, time / 86_400_000)
    while day >= dayCount(year, month) {
        day -= dayCount(year, month)
        (year, month) = month == 12 ? (year + 1, 1) : (year, month + 1)
    }
    func digits(_ value: Int, _ count: Int = 2) -> Substring { "00\(value)".suffix(count) }
    let second = time / 1000
    return "\(year)-\(digits(month))-\(digits(day + 1))T\(digits(second / 3600 % 24)):"
        + "\(digits(second / 60 % 60)):\(digits(second % 60)).\(digits(time % 1000, 3))Z"
}

/// Reads an RFC 3339 time since 1970, which must have `Z` or an offset.
///
/// - Returns: Milliseconds since the epoch, rounded down.
package func parseTimestamp(_ text: String) -> Int64? {
    var rest = Array(text.utf8)[...]
    func isDigit(_ byte: UInt8) -> Bool { (48...57).contains(byte) }
    func skip(_ choices: String) -> Bool {
        guard let first = rest.first, choices.utf8.contains(first) else { return false }
        rest.removeFirst()
        return true
    }
    func number(_ count: Int, _ range: ClosedRange<Int>) -> Int? {
        guard rest.count >= count, rest.prefix(count).allSatisfy(isDigit) else { return nil }
        let value = rest.prefix(count).reduce(0) { $0 * 10 + Int($1) - 48 }
        rest.removeFirst(count)
        return range.contains(value) ? value : nil
    }
    guard let year = number(4, 1970...2200), skip("-"), let month = number(2, 1...12), skip("-"),
        let day = number(2, 1...dayCount(year, month)), skip("Tt "), let hour = number(2, 0...23),
        skip(":"), var minute = number(2, 0...59), skip(":"), let second = number(2, 0...59)
    else { return nil }
    var (fraction, weight) = (0, 100)
    if skip(".,") {
        while let digit = number(1, 0...9) {
            fraction += digit * weight
            weight /= 10
        }
    }
    if !skip("Zz") {
        let sign = rest.first == UInt8(ascii: "-") ? -1 : 1
        guard skip("+-"), let hours = number(2, 0...23), skip(":") || rest.count == 2,
            let minutes = number(2, 0...59)
        else { return nil }
        minute -= sign * (hours * 60 + minutes)
    }
    guard rest.isEmpty else { return nil }
    var days = day - 1
    for past in 0..<(year - 1970) * 12 + month - 1 {
        days += dayCount(1970 + past / 12, past % 12 + 1)
    }
    let minutes = (days * 24 + hour) * 60 + minute
    return Int64((minutes * 60 + second) * 1000 + fraction)
}

private func dayCount(_ year: Int, _ month: Int) -> Int {
    switch month {
    case 2: year.isMultiple(of: year.isMultiple(of: 100) ? 400 : 4) ? 29 : 28
    case 4, 6, 9, 11: 30
    default: 31
    }
}
