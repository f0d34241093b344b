import Commands
package import Primitives
import RESP

/// Gives a cluster the users of a backup. Unasked, it brings back no password that may have been taken away since.
package enum UserRestorer {
    /// Which of them. Never `default`, nor the user that the restore runs as: nobody is locked out by it.
    enum Choice {
        case none
        /// Those that the cluster doesn't have.
        case missing
        case all
    }

    /// What came of it.
    package struct Outcome: Sendable {
        package var restored: [UserName] = []
        /// Those that were not chosen.
        package var leftOut: [UserName] = []
        /// Those that always stay as they are, with the backup's rules but for the passwords.
        package var kept: [(name: UserName, rules: String)] = []
        /// With the cluster's reasons.
        package var refused: [(name: UserName, error: String)] = []
    }

    static func run(
        _ parameters: [String], _ caller: ClusterCaller, as own: String?, _ choice: Choice
    ) throws(BackupFailure) -> Outcome {
        func acl(_ subcommand: String, _ words: [[UInt8]]) throws(BackupFailure) -> Reply {
            try caller.ask([Array("ACL".utf8), Array(subcommand.utf8)] + words, slot: SlotID(0))
        }
        var outcome = Outcome()
        for (key, value) in parameters.namedValues where key == BackupCommands.userParameter {
            guard let words = [UInt8](hexadecimalDigits: value.utf8)?.sizedWords,
                let name = words.first.map(UserName.init)
            else { throw .corrupt("in a user") }
            if name == .standard || own?.utf8.elementsEqual(name.bytes) == true {
                let rules = words.dropFirst().filter { $0.first != UInt8(ascii: "#") }
                    .map { String(decoding: $0, as: UTF8.self) }
                outcome.kept.append((name, rules.joined(separator: " ")))
                continue
            }
            let present = choice == .missing ? try acl("GETUSER", [name.bytes]) : nil
            if case .error(let error)? = present {
                outcome.refused.append((name, error))
            } else if choice == .none || present?.elements != nil {
                outcome.leftOut.append(name)
            } else if case .error(let error) = try acl(
                "SETUSER", [name.bytes, Array("reset".utf8)] + words.dropFirst())
            {
                outcome.refused.append((name, error))
            } else {
                outcome.restored.append(name)
            }
        }
        return outcome
    }
}
