import Primitives
import RESP

/// The replies of `ACL` that follow from users and the command table alone.
package enum UserReplies {
    /// A line of `ACL LIST`.
    package static func line(of user: User, named name: UserName) -> [UInt8] {
        ([Array("user".utf8), name.bytes] + user.words).line
    }

    /// `ACL GETUSER`.
    package static func describe(_ user: User, into reply: inout ReplyWriter) {
        reply.map(6)
        reply.bulk("flags")
        reply.set(user.flags.count)
        for flag in user.flags { reply.bulk(flag) }
        reply.bulk("passwords")
        reply.array(user.passwordDigits.count)
        for digits in user.passwordDigits { reply.bulk(digits) }
        describe(user.selectors[0], into: &reply)
        reply.bulk("selectors")
        reply.array(user.selectors.count - 1)
        for selector in user.selectors.dropFirst() {
            reply.map(3)
            describe(selector, into: &reply)
        }
    }

    private static func describe(_ selector: Selector, into reply: inout ReplyWriter) {
        for (name, words) in [
            ("commands", selector.commands.words), ("keys", selector.keyWords),
            ("channels", selector.channelWords),
        ] {
            reply.bulk(name)
            reply.bulk(words.line)
        }
    }

    /// `ACL CAT`.
    package static func categories(
        _ request: borrowing Request, into reply: inout ReplyWriter
    ) throws(CommandError) {
        var names = CommandCategories.names.map(\.name)
        if request.count > 2 {
            guard let category = CommandCategories(named: request[2]) else {
                throw CommandError("ERR Unknown category \(request.copy(2).quoted)")
            }
            names = CommandTable.standard.rows.filter { $0.categories.contains(category) }.map(
                \.fullName)
        }
        reply.array(names.count)
        for name in names { reply.bulk(name) }
    }

    /// `ACL DRYRUN`, for a user with these permissions; `nil`: all.
    package static func dryRun(
        _ whole: borrowing Request, _ permissions: UserPermissions?, into reply: inout ReplyWriter
    ) throws(CommandError) {
        var (bytes, work) = ([UInt8](), 0)
        var frame = RequestFrame()
        bytes.append(request: (3..<whole.count).map { whole.copy($0) })
        guard
            case .complete? = try? RequestParser(limits: .unlimited).parse(bytes.span, into: &frame)
        else { preconditionFailure("a request that was just made can't be read") }
        let request = Request(bytes: bytes.span, frame: frame)
        guard let row = CommandTable.standard.row(of: request) else {
            throw CommandError("ERR Command \(request.copy(0).quoted) not found")
        }
        let command = CommandTable.standard.rows[row]
        guard command.acceptsCount(request.count) else {
            throw .wrongArgumentCount(command.fullName)
        }
        guard let denial = permissions?.denial(of: request, row: row, work: &work) else {
            return reply.ok()
        }
        reply.bulk(denial.verdict(on: request, row: row))
    }

    /// `ACL GENPASS`.
    package static func makePassword(
        _ request: borrowing Request, drawing randomBytes: (Int) -> [UInt8],
        into reply: inout ReplyWriter
    ) throws(CommandError) {
        let bitCount = request.count > 2 ? try request[2].integerArgument() : 256
        guard 1...4096 ~= bitCount else {
            throw CommandError(
                "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
            )
        }
        reply.bulk(
            Array(
                randomBytes(Int(bitCount + 7) / 8).hexadecimalDigits.prefix(Int(bitCount + 3) / 4)))
    }

    /// The name that `ACL SETUSER` is given.
    package static func newName(_ word: [UInt8]) throws(CommandError) -> UserName {
        guard word.isOneWord else {
            throw CommandError("ERR Usernames can't contain spaces or null characters")
        }
        guard word.count <= UserName.byteLimit else {
            throw CommandError(
                "ERR the name of a user may have \(UserName.byteLimit) bytes at most")
        }
        return UserName(word)
    }
}
