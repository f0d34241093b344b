import Primitives

/// The traffic of one proxy's clients, or of several proxies. Nodes don't count those requests among their own.
package struct ProxyActivity: Equatable, Sendable {
    package var clientCount = 0
    /// Per second, as in ``NodeActivity``.
    package var requestRate = 0
    package var failureRate = 0
    /// Totals, which `CONFIG RESETSTAT` keeps.
    package var requestCount = 0
    package var failureCount = 0
    /// What it has counted itself. Nodes of earlier releases ignore it.
    package var spreadCosts = SpreadCosts()

    package init() {}

    package init(_ statistics: LoopStatistics, _ rates: ServiceRates, clientCount: Int) {
        self.clientCount = clientCount
        (requestRate, failureRate) = (rates.commandsPerSecond, rates.failuresPerSecond)
        (requestCount, failureCount) = (statistics.commands, statistics.failures)
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        clientCount = Int(try reader.read(UInt32.self, "clients"))
        requestRate = Int(try reader.read(UInt32.self, "request rate"))
        failureRate = Int(try reader.read(UInt32.self, "failure rate"))
        requestCount = try reader.readQuantity("requests")
        failureCount = try reader.readQuantity("failures")
        if !reader.isAtEnd { spreadCosts = try SpreadCosts(reading: &reader) }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for number in [clientCount, requestRate, failureRate] {
            bytes.append(littleEndian: UInt32(clamping: number))
        }
        for total in [requestCount, failureCount] {
            bytes.append(littleEndian: UInt64(clamping: total))
        }
        if !spreadCosts.isEmpty { spreadCosts.encode(into: &bytes) }
        return bytes
    }
}
