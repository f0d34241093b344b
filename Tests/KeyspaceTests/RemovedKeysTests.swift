import Expectations
import Primitives
import Testing

@testable import Keyspace

@Suite("The versions of removed keys") struct RemovedKeysTests {
    /// Each step is an entry of the log.
    private struct Database: ~Copyable {
        var keyspace = Keyspace(hashSecret: 1, isWhole: true)
        var index: UInt64

        init(index: UInt64 = 10) {
            self.index = index
            keyspace.removed = RemovedKeys(isActive: true)
        }

        mutating func step(_ name: String, _ body: (inout Keyspace, [UInt8], inout Place) -> Void) {
            index += 1
            keyspace.version = UInt32(truncatingIfNeeded: index)
            let key = Array(name.utf8)
            var place = keyspace.locate(key.span, now: 100)
            body(&keyspace, key, &place)
        }

        mutating func set(_ name: String, deadline: Int64 = Keyspace.noDeadline) {
            step(name) { keyspace, key, place in
                keyspace.setString(key.span, of: key.span, at: &place, deadline: deadline)
            }
        }

        mutating func remove(_ name: String) { step(name) { $0.remove(&$2) } }

        mutating func flush() { step("") { keyspace, _, _ in keyspace.removeAll() } }

        mutating func churn(_ prefix: String, count: Int) {
            for number in 0..<count {
                set("\(prefix)\(number)")
                remove("\(prefix)\(number)")
            }
        }

        func hasChanged(_ name: String, after watched: UInt64) -> Bool {
            let key = Array(name.utf8)
            return keyspace.mayHaveChanged(
                at: keyspace.locate(key.span, now: 200), after: watched, through: index + 1)
        }

        var encoded: [UInt8] {
            var bytes: [UInt8] = []
            keyspace.removed.encode(into: &bytes)
            return bytes
        }
    }

    @Test(arguments: [10, UInt64(UInt32.max) - 3])
    func onlyAKeyThatWasWrittenSinceHasChanged(start: UInt64) {
        var database = Database(index: start)
        database.churn("before", count: 1)
        let watched = database.index
        database.churn("after", count: 1)
        expect(database.hasChanged("after0", after: watched))
        expect(!database.hasChanged("before0", after: watched))
        expect(!database.hasChanged("never", after: watched))
        expect(!database.hasChanged("after0", after: database.index))
    }

    @Test func anExpiredKeyHasChangedOnlyIfItWasWrittenSince() {
        var database = Database()
        database.set("stale", deadline: 150)
        let watched = database.index
        database.set("brief", deadline: 150)
        for _ in ["stored", "removed"] {
            expect(database.hasChanged("brief", after: watched))
            expect(!database.hasChanged("stale", after: watched))
            database.step("") { keyspace, _, _ in keyspace.expireStep(now: 200, limit: 10) }
        }
        expect(database.keyspace.keyCount, equals: 0)
    }

    @Test func aFlushHidesNoWriteAndIsNoneItself() {
        var database = Database()
        database.set("old")
        var watched = database.index
        database.flush()
        expect(!database.hasChanged("key", after: watched))
        watched = database.index
        database.set("key")
        database.flush()
        expect(database.hasChanged("key", after: watched))
    }

    @Test func aRollbackLeavesNoTraceAndACommitEqualsNoRecording() {
        func run(_ database: inout Database) {
            database.churn("a", count: 3)
            database.set("flushed")
            database.flush()
            database.churn("b", count: 3)
        }
        var plain = Database()
        var recorded = Database()
        let before = recorded.encoded
        recorded.keyspace.beginUndo()
        run(&recorded)
        expect(recorded.hasChanged("b1", after: recorded.index - 6))
        recorded.keyspace.rollBack()
        expect(recorded.encoded, equals: before)

        recorded.index = plain.index
        recorded.keyspace.beginUndo()
        run(&recorded)
        recorded.keyspace.commitUndo()
        run(&plain)
        expect(recorded.encoded, equals: plain.encoded)
    }

    @Test func bothEncodingsOfAHashLeaveTheSameVersion() {
        var compact = Database()
        var spread = Database()
        spread.keyspace.compactLimits = CompactLimits(fieldCount: 0, itemByteCount: 0)
        func run(_ database: inout Database) {
            database.step("hash") { $0.setField($1.span, to: $1.span, of: $1.span, at: &$2) }
            database.step("hash") { _ = $0.removeField($1.span, at: &$2) }
        }
        run(&compact)
        run(&spread)
        expect(spread.encoded, equals: compact.encoded)
    }

    @Test func oldKeysAndAHotKeyDisplaceNothing() {
        var database = Database()
        let count = 5 * RemovedKeys.keptCount
        for number in 0..<count { database.set("old\(number)") }
        let watched = database.index
        database.churn("key", count: 1)
        for number in 0..<count { database.remove("old\(number)") }
        for _ in 0..<count { database.churn("lock", count: 1) }
        expect(database.hasChanged("key0", after: watched))
        expect(!database.hasChanged("never", after: watched))
        expect(database.encoded.count, atMost: 24 * RemovedKeys.keptCount + 18)
    }

    @Test func pastTheLimitTheEarliestRecordsAreForgotten() {
        var database = Database()
        let early = database.index
        database.churn("first", count: RemovedKeys.keptCount)
        let late = database.index
        database.churn("second", count: RemovedKeys.keptCount)
        let last = database.index + 1
        let hasForgotten = [early, late].map {
            database.keyspace.hasForgottenRemovals(after: $0, through: last)
        }
        expect(hasForgotten, equals: [true, false])
        expect(database.hasChanged("second0", after: early))
        expect(
            !database.hasChanged("never", after: early), "a burst must abort no other transaction")
    }

    @Test func onlyTheLeaderThatSawAWatchRulesOutAForgottenWrite() {
        var database = Database()
        for name in ["untouched", "written0", "outlasting"] {
            database.step(name) { $0.noteWatch(ofAbsent: $1.span, at: $2) }
        }
        let watched = database.index
        database.churn("written", count: 1)
        database.set("outlasting")
        database.churn("burst", count: 2 * RemovedKeys.keptCount)
        database.remove("outlasting")
        func isInDoubt(_ name: String, isLogged: Bool = false) -> Bool {
            let key = Array(name.utf8)
            return database.keyspace.mayHaveForgotten(
                database.keyspace.locate(key.span, now: 200), after: watched,
                through: database.index + 1, isLogged: isLogged)
        }
        expect(
            ["untouched", "written0", "outlasting", "unlisted"].map { isInDoubt($0) },
            equals: [false, true, true, true])
        expect(isInDoubt("untouched", isLogged: true))
    }

    @Test func aSecondChangeOfTheRulesEndsTheWatchesFromBeforeTheEndOfTheFirst() {
        var database = Database()
        func adopt(replacesGoal: Bool) -> UInt64 {
            database.step("") { keyspace, _, _ in
                keyspace.removed.noteRules(version: keyspace.version, replacesGoal: replacesGoal)
            }
            return database.index
        }
        let watches = [adopt(replacesGoal: false), adopt(replacesGoal: false)]
        expect(watches.map { database.hasChanged("key", after: $0) }, equals: [false, false])
        _ = adopt(replacesGoal: true)
        expect(watches.map { database.hasChanged("key", after: $0) }, equals: [true, false])
    }

    @Test func aDecodedRecordContinuesLikeTheOriginal() throws {
        var original = Database()
        var copy = Database()
        original.churn("a", count: 2 * RemovedKeys.keptCount + 100)
        var reader = ByteReader(original.encoded)
        (copy.keyspace.removed, copy.index) = (try RemovedKeys(reading: &reader), original.index)
        original.churn("b", count: RemovedKeys.keptCount)
        copy.churn("b", count: RemovedKeys.keptCount)
        expect(copy.encoded == original.encoded)
    }

    @Test func itsBytesAreFixed() {
        var keys = RemovedKeys(isActive: true)
        keys.noteChange(5)
        keys.noteFlush()
        keys.noteChange(7)
        keys.add(0x0102, version: 6)
        var bytes: [UInt8] = []
        keys.encode(into: &bytes)
        expect(
            bytes,
            equals: [
                7, 0, 0, 0, 1, 5, 0, 0, 0, 0, 0, 0, 0, 0,
                1, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0,
            ])
    }
}
