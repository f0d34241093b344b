import Expectations
import Primitives
import Testing

@testable import ShardState

@Suite("A list of names") struct NameListTests {
    private let names = ["a", "", "cache:1"].map { Array($0.utf8) }

    @Test("is read only where it ends behind a name", arguments: 0...20)
    func cutOff(byteCount: Int) {
        let bytes = Array(NameList(names).bytes.prefix(byteCount))
        var found: [[UInt8]]?
        if let list = NameList(encoded: bytes.span) {
            found = []
            list.visit { found?.append([UInt8](copying: $0)) }
            expect(list.count, equals: found?.count)
        }
        let count = [0, 5, 9, 20].firstIndex(of: byteCount)
        expect(found, equals: count.map { Array(names.prefix($0)) })
    }
}
