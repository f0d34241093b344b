import Expectations
import Primitives
import Testing

@Suite("Policies and quotas of databases") struct EvictionRulesTests {
    @Test("the databases that are named differ from the others") func reading() throws {
        let rules = try EvictionRules(
            .allKeysLRU, except: " 0:NoEviction  2:allkeys-lfu:1gb", zero: .sharded)
        expect(rules[.sharded].policy == .none && rules[.whole(0)].policy == .allKeysLRU)
        expect(rules[.whole(2)].policy == .allKeysLFU && rules[.whole(2)].quota == 1 << 30)
        expect(rules.evicts && rules.hasQuota)
    }

    @Test(
        "a refusal names what is wrong",
        arguments: [
            ("1", "'1' is not DATABASE:POLICY"), ("16:noeviction", "'16' is no database"),
            ("1:lru", "'lru' is no policy"), ("1:noeviction:gb", "'gb' is no quota"),
            ("1:allkeys-lfu:512", "'512' is less than 1kb"),
            ("1:noeviction:1.5gb", "'1.5gb' is no quota"), ("1:noeviction:", "'' is no quota"),
            ("1:noeviction 1:allkeys-lru", "database '1' is named twice"),
        ])
    func refusal(text: String, reason: String) {
        let failure = #expect(throws: EvictionRules.Failure.self) {
            try EvictionRules(except: text)
        }
        expect(failure?.text.hasPrefix(reason) ?? false)
    }
}
