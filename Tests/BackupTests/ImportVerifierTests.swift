import Expectations
import Foundation
import Primitives
import Testing

@testable import Backup

@Suite("Verification of an import") struct ImportVerifierTests {
    @Test(
        "classifies each key across spills and a restarted shard, also without a temporary directory",
        arguments: [16, 100_000], [true, false])
    func verdict(keysPerPartition: Int, hasDirectory: Bool) throws {
        let directory = URL.temporaryDirectory.path + (hasDirectory ? "" : "/absent-\(UUID())")
        var verifier = ImportVerifier(
            keyCount: 600, keysPerPartition: keysPerPartition, directory: directory)
        func name(_ number: UInt64) -> UInt64 { SplitMix64.mix(number) }
        func contents(_ number: UInt64) -> UInt64 { SplitMix64.mix(number + 1_000_000) }
        // Remainders: 0 equal, 1 changed, 2 missing, 3 expired, 4 has lost a field, 5 missing although only a field expired.
        for number: UInt64 in 1...6000 {
            verifier.expect(
                name: name(number), contents: contents(number),
                changesAt: number % 6 >= 3 ? 50 : 51, endsAt: number % 6 == 3 ? 50 : .max)
        }
        let checkpoint = verifier
        for number: UInt64 in 1...6000 {
            verifier.find(name: name(number), contents: contents(number))
        }
        verifier = checkpoint
        for number: UInt64 in 1...7000 where [0, 1, 4].contains(number % 6) {
            verifier.find(
                name: name(number), contents: number % 6 == 0 ? contents(number) : ~contents(number)
            )
        }
        let verdict = try verifier.verdict(at: 50) { _ in }
        expect(verdict.equalCount, equals: 1000)
        expect(verdict.expiredCount, equals: 2000)
        expect(verdict.differingCount, equals: 3000)
        expect(verdict.examples.count, equals: 5)
        expect((verifier.spillFailure != nil), equals: (!hasDirectory && keysPerPartition == 16))
    }
}
