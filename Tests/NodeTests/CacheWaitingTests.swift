import Expectations
import Testing

@testable import Node

/// `CACHE.FETCH … BLOCK`. Node 0 leads at first.
@Suite("Requests that wait for a cached value") struct CacheWaitingTests {
    private let rig: ClusterRig
    private static let nothing = "*2\r\n$-1\r\n$-1\r\n"
    private static let value = "*2\r\n$1\r\nv\r\n$-1\r\n"

    init() throws {
        rig = try ClusterRig()
        rig.link()
    }

    private func fetch(on client: ClusterRig.Client, lease: Int = 1_000) -> String {
        rig.run([["CACHE.FETCH", "k", "\(lease)", "BLOCK", "60000"]], on: client)
    }

    private func token(_ reply: String) throws -> String {
        let last = try require(reply.split(separator: "\r\n").last)
        try require(last.first == ":", "\(reply)")
        return String(last.dropFirst())
    }

    @Test(
        "all get the value when it comes, thousands of them by several entries",
        arguments: [5, 1_200])
    func filled(count: Int) throws {
        let holder = rig.connect(0)
        let token = try token(fetch(on: holder, lease: 60_000))
        let others = (0..<count).map { _ in rig.connect(0) }
        for other in others { expect(fetch(on: other), equals: "") }
        expect(
            rig.run([["CACHE.FILL", "k", token, "v", "PX", "1000"]], on: holder), equals: ":1\r\n")
        for other in others { expect(rig.take(other), equals: Self.value) }
    }

    @Test("when a lease ends or is void, the next in order gets it and the others wait on")
    func next() throws {
        let holder = rig.connect(0)
        _ = try token(fetch(on: holder))
        let others = (0..<3).map { _ in rig.connect(0) }
        for other in others { expect(fetch(on: other), equals: "") }
        rig.advance(milliseconds: 1_500)
        _ = try token(rig.take(others[0]))
        expect(rig.take(others[1]), equals: "")
        expect(rig.run([["DEL", "k"]], on: holder), equals: ":0\r\n")
        let last = try token(rig.take(others[1]))
        expect(rig.take(others[2]), equals: "")
        expect(
            rig.run([["CACHE.FILL", "k", last, "v", "PX", "1000"]], on: holder), equals: ":1\r\n")
        expect(rig.take(others[2]), equals: Self.value)
    }

    @Test("a hit costs no entry of the log") func hits() throws {
        let client = rig.connect(0)
        let token = try token(fetch(on: client))
        _ = rig.run([["CACHE.FILL", "k", token, "v", "PX", "60000"]], on: client)
        let before = rig.inspect(0)?.appliedIndex
        for _ in 0..<5 { expect(fetch(on: client), equals: Self.value) }
        expect(rig.inspect(0)?.appliedIndex, equals: before)
    }
}
