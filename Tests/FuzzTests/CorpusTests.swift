import Expectations
import Foundation
import FuzzTargets
import Primitives
import Testing

/// Every input that the fuzzer has kept, and every one that it has found something with.
@Suite("The fuzz corpus") struct CorpusTests {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "Corpus")

    @Test("has no input that breaks its target", arguments: FuzzTarget.allCases)
    func replay(target: FuzzTarget) throws {
        let directory = Self.directory.appending(path: target.rawValue)
        let files = try FileManager.default.contentsOfDirectory(
            at: directory, includingPropertiesForKeys: nil
        ).sorted { $0.path < $1.path }
        expect(!files.isEmpty)
        for file in files {
            let bytes = [UInt8](try Data(contentsOf: file))
            #expect(throws: Never.self, "\(target)/\(file.lastPathComponent)") {
                try target.run(bytes)
            }
        }
    }

    @Test(
        "holds with bytes that are changed, dropped and doubled",
        arguments: [FuzzTarget.script, .seal, .tls, .rules, .json, .search], 0..<4)
    func changed(target: FuzzTarget, seed: Int) {
        var generator = SeededGenerator(seed: UInt64(seed))
        let seeds = target.seeds
        for _ in 0..<(target == .tls ? 300 : 1500) {
            var bytes = seeds[generator.below(seeds.count)]
            for _ in 0...generator.below(4) {
                let place = 1 + generator.below(bytes.count - 1)
                switch generator.below(4) {
                case 0: bytes[place] = UInt8(generator.below(256))
                case 1: bytes[place] = bytes[generator.below(bytes.count)]
                case 2: bytes.insert(contentsOf: bytes[place...].prefix(8), at: place)
                default: bytes.remove(at: place)
                }
            }
            #expect(throws: Never.self, "\(bytes)") { try target.run(bytes) }
        }
    }

    @Test("begins from inputs that hold", arguments: FuzzTarget.allCases)
    func seeds(target: FuzzTarget) {
        for (number, seed) in target.seeds.enumerated() {
            #expect(throws: Never.self, "seed \(number) of \(target)") { try target.run(seed) }
        }
    }
}
