import RESP

/// What is answered to a command that is not in the table (Redis 7.0, `server.c`).
package enum UnknownCommand {
    private static let nameByteLimit = 128
    private static let argumentsByteLimit = 128

    /// Whether the first word of a request is how a `POST` over HTTP begins, or goes on before its body: a web
    /// page can have a browser send one to any port, and its body would be taken for commands.
    package static func isWebRequest(_ name: Span<UInt8>) -> Bool {
        name.equalsIgnoringCase("post") || name.equalsIgnoringCase("host:")
    }

    /// The error for a name that no command has.
    package static func error(for request: borrowing Request) -> CommandError {
        if request[0].equalsIgnoringCase("move") || request[0].equalsIgnoringCase("swapdb") {
            // Clients recognize a missing command by the first words.
            return CommandError(
                "ERR unknown command '\(text(request.copy(0)[...]))': databases may be on different "
                    + "shards, which cannot change together atomically. Use DUMP and RESTORE")
        }
        var arguments: [UInt8] = []
        var index = 1
        while index < request.count, arguments.count < argumentsByteLimit {
            let room = argumentsByteLimit - arguments.count
            arguments.append(UInt8(ascii: "'"))
            arguments.append(contentsOf: request.copy(index).prefix(room))
            arguments.append(contentsOf: "' ".utf8)
            index += 1
        }
        return CommandError(
            "ERR unknown command '\(text(request.copy(0).prefix(nameByteLimit)))', "
                + "with args beginning with: \(text(arguments[...]))")
    }

    /// The error for a second word that is not among the container's subcommands.
    package static func subcommandError(
        for request: borrowing Request, container: String
    ) -> CommandError {
        CommandError(
            "ERR unknown subcommand '\(text(request.copy(1).prefix(nameByteLimit)))'. "
                + "Try \(container.uppercased()) HELP.")
    }

    /// The error for a subcommand whose words are too many, though its row takes any number.
    package static func subcommandSyntaxError(
        for request: borrowing Request, container: String
    ) -> CommandError {
        CommandError(
            "ERR unknown subcommand or wrong number of arguments for "
                + "'\(text(request.copy(1).prefix(nameByteLimit)))'. "
                + "Try \(container.uppercased()) HELP.")
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String {
        String(decoding: bytes, as: UTF8.self)
    }
}
