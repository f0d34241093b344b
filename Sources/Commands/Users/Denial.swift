import RESP

/// Why a user may not send a request. The texts are Redis 7.0's.
package struct Denial: Equatable, Sendable {
    /// In the order in which they are looked at.
    package enum Reason: Comparable, Sendable {
        case command
        case key
        /// `SORT … BY` or `GET` without the right to read all keys.
        case lookUp
        case channel
    }

    package let reason: Reason
    /// The argument that is denied.
    let index: Int

    /// Longer names are cut in `ACL LOG`.
    package static let objectByteLimit = 1024

    /// What is denied: the command's name, a key, a pattern or a channel.
    package func object(in request: borrowing Request, row: Int) -> [UInt8] {
        guard reason != .command else {
            return Array(CommandTable.standard.rows[row].fullName.utf8)
        }
        let word = request[reason == .lookUp ? index + 1 : index]
        return [UInt8](copying: word.extracting(first: Self.objectByteLimit))
    }

    /// For a client's own request.
    package func error(for request: borrowing Request, row: Int) -> CommandError {
        let start = "NOPERM this user has no permissions to"
        return switch reason {
        case .command:
            CommandError("\(start) run the \(object(in: request, row: row).quoted) command")
        case .key: CommandError("\(start) access one of the keys used as arguments")
        case .channel: CommandError("\(start) access one of the channels used as arguments")
        case .lookUp: lookUpError(for: request)
        }
    }

    /// For a command that was queued, at `EXEC`.
    package func lateError(for request: borrowing Request) -> CommandError {
        let start =
            "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. "
            + "This command is no longer allowed for the following reason: no permission to"
        return switch reason {
        case .command: CommandError("\(start) execute the command or subcommand")
        case .key: CommandError("\(start) touch the specified keys")
        case .channel: CommandError("\(start) access one of the channels used as arguments")
        case .lookUp: lookUpError(for: request)
        }
    }

    /// For a command that a script calls. Replicas must agree on it.
    package func scriptError(for request: borrowing Request) -> CommandError {
        let start = "ERR The user executing the script can't"
        return switch reason {
        case .command: CommandError("\(start) run this command or subcommand")
        case .key:
            CommandError(
                "\(start) access at least one of the keys mentioned in the command arguments")
        case .channel: CommandError("\(start) publish to the channel mentioned in the command")
        case .lookUp: lookUpError(for: request)
        }
    }

    /// What `ACL DRYRUN` answers.
    func verdict(on request: borrowing Request, row: Int) -> [UInt8] {
        guard reason != .lookUp else {
            return Array(lookUpError(for: request).text.utf8.dropFirst(4))
        }
        let (verb, noun) =
            reason == .command ? ("run", "command") : ("access", reason == .key ? "key" : "channel")
        return Array("This user has no permissions to \(verb) the '".utf8)
            + object(in: request, row: row)
            + Array("' \(noun)".utf8)
    }

    private func lookUpError(for request: borrowing Request) -> CommandError {
        let option = request[index].equalsIgnoringCase("by") ? "BY" : "GET"
        return CommandError(
            "ERR \(option) option of SORT denied due to insufficient ACL permissions.")
    }
}
