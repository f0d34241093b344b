import Primitives

/// What a node proves itself with, as far as all may know: so operators see how far a change of it has come.
package struct Credentials: Equatable, Sendable {
    /// A mark of each `cluster.secret` that it takes; it uses the first.
    package var secretMarks: [UInt16] = []
    package var tlsMode = TLSSettings.Mode.off
    /// When its certificate ends, in seconds since 1970; `nil` without TLS.
    package var certificateEnd: Int64?
    /// Why it doesn't use what its files or settings have now; empty when it does.
    package var problem = ""
    /// Settings in use that look like mistakes; empty from earlier releases.
    package var warnings: [String] = []
    /// `security.unlock`.
    package var isUnlocked = false

    /// From so many days before its end on, a certificate is warned of.
    package static let warningDayCount = 14

    package init() {}

    /// How many whole days the certificate has left; negative once it has ended.
    package func certificateDayCount(now: Moment) -> Int? {
        certificateEnd.map {
            Int(((Double($0) - Double(now.wallMilliseconds) / 1000) / 86400).rounded(.down))
        }
    }

    package func encode(for featureVersion: UInt16, into bytes: inout [UInt8]) {
        bytes.append(UInt8(secretMarks.count))
        for mark in secretMarks { bytes.append(littleEndian: mark) }
        bytes.append(sized: tlsMode.rawValue)
        bytes.append(littleEndian: certificateEnd ?? 0)
        bytes.append(sized: problem)
        bytes.append(isUnlocked ? 1 : 0)
        guard featureVersion > FeatureVersion.users else { return }
        bytes.append(UInt8(clamping: warnings.count))
        for warning in warnings.prefix(Int(UInt8.max)) { bytes.append(sized: warning) }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt8.self, "secrets")) {
            secretMarks.append(try reader.read(UInt16.self, "mark of a secret"))
        }
        tlsMode = TLSSettings.Mode(rawValue: try reader.readText("mode of TLS")) ?? .off
        let end = try reader.read(Int64.self, "end of the certificate")
        certificateEnd = end == 0 ? nil : end
        problem = try reader.readText("problem")
        isUnlocked = try reader.read(UInt8.self, "unlocked") != 0
        guard !reader.isAtEnd else { return }
        for _ in 0..<(try reader.read(UInt8.self, "warnings")) {
            warnings.append(try reader.readText("warning"))
        }
    }
}
