import Keyspace
import Primitives
import RESP

/// The arguments of `HGETEX`, `HSETEX` and `SADDEX` behind the key: options and `FIELDS count …`, in any order.
package struct ElementSetOptions {
    package enum Command: String {
        case hgetex
        case hsetex
        case saddex

        var noun: ElementNoun { self == .saddex ? .member : .field }
        /// Arguments for each field: its name, and its value.
        var stride: Int { self == .hsetex ? 2 : 1 }
    }

    package enum Condition {
        case none
        case allAbsent
        case allPresent
    }

    package enum Time: Equatable {
        case none
        /// The time at which the fields end.
        case deadline(Int64)
        case keep
        case persist
    }

    package private(set) var condition = Condition.none
    /// `XX` or `NX`.
    package private(set) var mustKeyExist: Bool?
    package private(set) var time = Time.none
    /// Where the first name is.
    private(set) var first = 0
    package private(set) var count = 0
    private let command: Command

    /// - Parameters:
    ///   - request: The request.
    ///   - command: Its command.
    ///   - now: The time from which times count.
    ///   - correction: The shard's.
    ///   - featureVersion: The shard's feature version; only `HSETEX` depends on it.
    /// - Throws: The error to answer.
    package init(
        parsing request: borrowing Request, _ command: Command, now: Int64,
        correction: ClockCorrection,
        featureVersion: UInt16 = FeatureVersion.first
    ) throws(CommandError) {
        self.command = command
        var index = 2
        while index < request.count {
            if command.noun.isKeyword(request[index]) {
                try takeElements(request, index)
                index = first + count * command.stride
            } else if try takeTime(request, index, now, correction) {
                index += 2
            } else if try takeWord(request[index]) {
                index += 1
            } else if featureVersion >= FeatureVersion.valkeyCommands,
                try takeKeyCondition(request[index])
            {
                index += 1
            } else {
                throw .unknownArgument(request[index])
            }
        }
        guard count > 0 else { throw command.noun.missingKeyword }
    }

    /// Where the names are.
    package var names: StrideTo<Int> {
        Swift.stride(from: first, to: first + count * command.stride, by: command.stride)
    }

    private mutating func takeElements(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) {
        guard count == 0 else { throw command.noun.keywordTwice }
        guard index + 1 + command.stride < request.count else {
            throw .wrongArgumentCount(command.rawValue)
        }
        guard let count = request[index + 1].decimalInteger(), 1...Int64(Int32.max) ~= count else {
            throw CommandError("ERR invalid number of \(command.noun.rawValue)s")
        }
        first = index + 2
        guard Int(count) * command.stride <= request.count - first else {
            throw .wrongArgumentCount(command.rawValue)
        }
        self.count = Int(count)
    }

    private mutating func takeTime(
        _ request: borrowing Request, _ index: Int, _ now: Int64, _ correction: ClockCorrection
    ) throws(CommandError) -> Bool {
        let word = request[index]
        let unit: Expiration.Unit
        let isRelative: Bool
        if word.equalsIgnoringCase("ex") {
            (unit, isRelative) = (.seconds, true)
        } else if word.equalsIgnoringCase("px") {
            (unit, isRelative) = (.milliseconds, true)
        } else if word.equalsIgnoringCase("exat") {
            (unit, isRelative) = (.seconds, false)
        } else if word.equalsIgnoringCase("pxat") {
            (unit, isRelative) = (.milliseconds, false)
        } else {
            return false
        }
        try setTime(.none)
        guard index + 1 < request.count else { throw CommandError("ERR missing expire time") }
        time = .deadline(
            try ElementExpiration.deadline(
                request[index + 1], unit, isRelative: isRelative, command: command.rawValue,
                now: now, correction: correction))
        return true
    }

    private mutating func takeWord(_ word: Span<UInt8>) throws(CommandError) -> Bool {
        switch command {
        case .hgetex:
            guard word.equalsIgnoringCase("persist") else { return false }
            try setTime(.persist)
        case .hsetex, .saddex:
            if word.equalsIgnoringCase("keepttl") {
                try setTime(.keep)
            } else if word.equalsIgnoringCase(command == .saddex ? "mnx" : "fnx") {
                try setCondition(.allAbsent)
            } else if word.equalsIgnoringCase(command == .saddex ? "mxx" : "fxx") {
                try setCondition(.allPresent)
            } else {
                return false
            }
        }
        return true
    }

    private mutating func takeKeyCondition(_ word: Span<UInt8>) throws(CommandError) -> Bool {
        let mustExist = word.equalsIgnoringCase("xx")
        guard command == .hsetex, word.equalsIgnoringCase("nx") || mustExist else { return false }
        guard mustKeyExist != !mustExist else { throw .syntax }
        mustKeyExist = mustExist
        return true
    }

    private mutating func setTime(_ new: Time) throws(CommandError) {
        guard time == .none else {
            let last = command == .hgetex ? "PERSIST" : "KEEPTTL"
            throw CommandError(
                "ERR Only one of EX, PX, EXAT, PXAT or \(last) arguments can be specified")
        }
        time = new
    }

    private mutating func setCondition(_ new: Condition) throws(CommandError) {
        guard condition == .none else {
            let words = command == .saddex ? "MXX or MNX" : "FXX or FNX"
            throw CommandError("ERR Only one of \(words) arguments can be specified")
        }
        condition = new
    }
}
