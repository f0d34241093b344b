import Keyspace
import RESP

/// The replies of `COMMAND`, written from the table.
package enum CommandReplies {
    /// Writes the reply to `COMMAND` or one of its subcommands.
    ///
    /// - Parameters:
    ///   - request: The whole request, whose name is `COMMAND`.
    ///   - table: The table to describe.
    ///   - reply: Where the reply goes.
    /// - Throws: The error to answer.
    package static func answer(
        _ request: borrowing Request, from table: borrowing CommandTable,
        into reply: inout ReplyWriter
    ) throws(CommandError) {
        guard request.count > 1 else { return all(table, &reply) }
        let word = request[1]
        if let container = table.find(request[0]),
            let subcommand = table[container].subcommand(word),
            !subcommand.acceptsCount(request.count)
        {
            throw .wrongArgumentCount(subcommand.fullName)
        }
        if word.equalsIgnoringCase("count") {
            reply.integer(table.count)
        } else if word.equalsIgnoringCase("info") {
            guard request.count > 2 else { return all(table, &reply) }
            reply.array(request.count - 2)
            for index in 2..<request.count { info(request[index], table, &reply) }
        } else if word.equalsIgnoringCase("docs") {
            docs(request, table, &reply)
        } else if word.equalsIgnoringCase("list") {
            try list(request, table, &reply)
        } else if word.equalsIgnoringCase("getkeys") {
            try keys(request, table, withFlags: false, &reply)
        } else if word.equalsIgnoringCase("getkeysandflags") {
            try keys(request, table, withFlags: true, &reply)
        } else {
            throw UnknownCommand.subcommandError(for: request, container: "command")
        }
    }

    private static func all(_ table: borrowing CommandTable, _ reply: inout ReplyWriter) {
        reply.array(table.count)
        for index in 0..<table.count { info(table[index], &reply) }
    }

    /// The command that `name` names: a word, or container and subcommand with a bar between them.
    private static func find(
        _ name: Span<UInt8>, _ table: borrowing CommandTable
    ) -> Command? {
        table.row(named: name).map { table.rows[$0] }
    }

    // MARK: INFO

    private static func info(
        _ name: Span<UInt8>, _ table: borrowing CommandTable, _ reply: inout ReplyWriter
    ) {
        if let command = find(name, table) { info(command, &reply) } else { reply.null() }
    }

    private static func info(_ command: Command, _ reply: inout ReplyWriter) {
        reply.array(10)
        reply.bulk(command.fullName)
        reply.integer(command.arity)
        words(command.flags.names, &reply)
        let keys = command.keys.positions
        let isFixed = keys.countIndex == 0 && keys.token == nil || keys.hasKeyBeforeCount
        reply.integer(isFixed ? keys.first : 0)
        let hasOneFixed = keys.hasKeyBeforeCount || keys.destination != nil
        reply.integer(hasOneFixed ? keys.first : isFixed ? keys.last : 0)
        reply.integer(isFixed ? keys.step : 0)
        words(command.categories.names.map { "@\($0)" }, &reply)
        reply.set(command.documentation.tips.count)
        for tip in command.documentation.tips { reply.bulk(tip) }
        keySpecifications(command.keys, &reply)
        // Redis writes no subcommands as a set, but some as an array.
        if command.subcommands.isEmpty { return reply.set(0) }
        reply.array(command.subcommands.count)
        for subcommand in command.subcommands { info(subcommand, &reply) }
    }

    private static func words(_ words: [String], _ reply: inout ReplyWriter) {
        reply.set(words.count)
        for word in words { reply.simple(word) }
    }

    private static func keySpecifications(
        _ keys: KeySpecification, _ reply: inout ReplyWriter
    ) {
        guard keys.positions.first > 0 else { return reply.set(0) }
        reply.set(keys.flags.count)
        for (index, flags) in keys.flags.enumerated() {
            keySpecification(keys, flags, index, &reply)
        }
    }

    /// Writes one of the specifications: of all keys, or of the one at `index`.
    private static func keySpecification(
        _ keys: KeySpecification, _ flags: [String], _ index: Int, _ reply: inout ReplyWriter
    ) {
        let positions = keys.positions
        reply.map(keys.notes == nil ? 3 : 4)
        if let notes = keys.notes {
            reply.bulk("notes")
            reply.bulk(notes)
        }
        reply.bulk("flags")
        words(flags, &reply)
        if let token = positions.token {
            return search(for: token, from: positions.first - 1, isOneKey: false, &reply)
        }
        if index > 0, positions.destination == .sort || positions.isFirstArgument {
            return unknownSearch(&reply)
        }
        if index > 0, let destination = positions.destination {
            let token = index == 1 ? "STORE" : "STOREDIST"
            return search(for: token, from: destination.firstOption, isOneKey: true, &reply)
        }
        let isLast = index == keys.flags.count - 1
        let isCounted = positions.countIndex > 0 && isLast
        reply.bulk("begin_search")
        reply.map(2)
        pair("type", "index", &reply)
        reply.bulk("spec")
        reply.map(1)
        pair("index", isCounted ? positions.countIndex : positions.first + index, &reply)
        reply.bulk("find_keys")
        reply.map(2)
        pair("type", isCounted ? "keynum" : "range", &reply)
        reply.bulk("spec")
        reply.map(3)
        // Counted from where the search begins, or from the end of the request.
        if isCounted {
            pair("keynumidx", 0, &reply)
            pair("firstkey", 1, &reply)
            pair("keystep", positions.step, &reply)
        } else {
            let isOneOfSome = keys.flags.count > 1 && !(isLast && positions.last < 0)
            let last = positions.last < 0 ? positions.last : positions.last - positions.first
            pair("lastkey", isOneOfSome ? 0 : last, &reply)
            pair("keystep", positions.step, &reply)
            pair("limit", 0, &reply)
        }
    }

    /// For the patterns and the destination of `SORT`, which no specification can describe.
    private static func unknownSearch(_ reply: inout ReplyWriter) {
        for part in ["begin_search", "find_keys"] {
            reply.bulk(part)
            reply.map(2)
            pair("type", "unknown", &reply)
            reply.bulk("spec")
            reply.map(0)
        }
    }

    private static func search(
        for token: String, from start: Int, isOneKey: Bool, _ reply: inout ReplyWriter
    ) {
        reply.bulk("begin_search")
        reply.map(2)
        pair("type", "keyword", &reply)
        reply.bulk("spec")
        reply.map(2)
        pair("keyword", token, &reply)
        pair("startfrom", start, &reply)
        reply.bulk("find_keys")
        reply.map(2)
        pair("type", "range", &reply)
        reply.bulk("spec")
        reply.map(3)
        pair("lastkey", isOneKey ? 0 : -1, &reply)
        pair("keystep", 1, &reply)
        // One out of so many arguments behind the word is a key.
        pair("limit", isOneKey ? 0 : 2, &reply)
    }

    private static func pair(_ name: String, _ value: String, _ reply: inout ReplyWriter) {
        reply.bulk(name)
        reply.bulk(value)
    }

    private static func pair(_ name: String, _ value: Int, _ reply: inout ReplyWriter) {
        reply.bulk(name)
        reply.integer(value)
    }

    // MARK: DOCS

    private static func docs(
        _ request: borrowing Request, _ table: borrowing CommandTable, _ reply: inout ReplyWriter
    ) {
        guard request.count > 2 else {
            reply.map(table.count)
            for index in 0..<table.count { docs(table[index], &reply) }
            return
        }
        var found: [Command] = []
        for index in 2..<request.count {
            if let command = find(request[index], table) { found.append(command) }
        }
        reply.map(found.count)
        for command in found { docs(command, &reply) }
    }

    private static func docs(_ command: Command, _ reply: inout ReplyWriter) {
        let documentation = command.documentation
        reply.bulk(command.fullName)
        let isDeprecated = documentation.deprecatedSince != nil
        let optionalCount =
            (isDeprecated ? 2 : 0) + (documentation.replacedBy == nil ? 0 : 1)
            + (documentation.arguments.isEmpty ? 0 : 1) + (command.subcommands.isEmpty ? 0 : 1)
        reply.map(4 + optionalCount)
        pair("summary", documentation.summary, &reply)
        pair("since", documentation.since, &reply)
        pair("group", command.group.rawValue, &reply)
        pair("complexity", documentation.complexity, &reply)
        if let deprecatedSince = documentation.deprecatedSince {
            reply.bulk("doc_flags")
            words(["deprecated"], &reply)
            pair("deprecated_since", deprecatedSince, &reply)
        }
        if let replacedBy = documentation.replacedBy { pair("replaced_by", replacedBy, &reply) }
        if !documentation.arguments.isEmpty {
            reply.bulk("arguments")
            var specificationIndexes = command.keys.flags.indices
            arguments(documentation.arguments, &specificationIndexes, &reply)
        }
        if !command.subcommands.isEmpty {
            reply.bulk("subcommands")
            reply.map(command.subcommands.count)
            for subcommand in command.subcommands { docs(subcommand, &reply) }
        }
    }

    private static func arguments(
        _ arguments: [CommandArgument], _ specificationIndexes: inout Range<Int>,
        _ reply: inout ReplyWriter
    ) {
        reply.array(arguments.count)
        for argument in arguments {
            // The patterns of `SORT`, after `BY` and `GET`, name keys and share a specification.
            let isBy = argument.kind == .pattern && argument.token == "BY"
            let isKey =
                argument.kind == .key || isBy
                || argument.kind == .pattern && argument.token == "GET"
            reply.map(
                2 + (isKey ? 1 : 0) + (argument.token == nil ? 0 : 1)
                    + (argument.since == nil ? 0 : 1) + (argument.flags.isEmpty ? 0 : 1)
                    + (argument.arguments.isEmpty ? 0 : 1))
            pair("name", argument.name, &reply)
            pair("type", argument.kind.rawValue, &reply)
            if isKey {
                pair("key_spec_index", specificationIndexes.lowerBound, &reply)
                if specificationIndexes.count > 1, !isBy { specificationIndexes.removeFirst() }
            }
            if let token = argument.token { pair("token", token, &reply) }
            if let since = argument.since { pair("since", since, &reply) }
            if !argument.flags.isEmpty {
                reply.bulk("flags")
                words(argument.flags.names, &reply)
            }
            if !argument.arguments.isEmpty {
                reply.bulk("arguments")
                self.arguments(argument.arguments, &specificationIndexes, &reply)
            }
        }
    }

    // MARK: LIST

    private static func list(
        _ request: borrowing Request, _ table: borrowing CommandTable, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var names: [String] = []
        for index in 0..<table.count {
            names.append(table[index].fullName)
            names.append(contentsOf: table[index].subcommands.map(\.fullName))
        }
        if request.count > 2 {
            guard request.count == 5, request[2].equalsIgnoringCase("filterby") else {
                throw .syntax
            }
            names = try filtered(names, by: request, table)
        }
        reply.array(names.count)
        for name in names { reply.bulk(name) }
    }

    private static func filtered(
        _ names: [String], by request: borrowing Request, _ table: borrowing CommandTable
    ) throws(CommandError) -> [String] {
        var kept: [String] = []
        if request[3].equalsIgnoringCase("module") { return [] }
        if request[3].equalsIgnoringCase("pattern") {
            let text = request.copy(4).map(lowercased)
            let pattern = try GlobPattern(argument: text.span)
            for name in names where pattern.matches([UInt8](name.utf8).span) { kept.append(name) }
            return kept
        }
        guard request[3].equalsIgnoringCase("aclcat") else { throw .syntax }
        for (category, word) in CommandCategories.names
        where request[4].equalsIgnoringCase(text: word) {
            for name in names {
                let command = find([UInt8](name.utf8).span, table)
                if command?.categories.contains(category) == true { kept.append(name) }
            }
        }
        return kept
    }

    // MARK: GETKEYS

    private static func keys(
        _ request: borrowing Request, _ table: borrowing CommandTable, withFlags: Bool,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        guard let index = table.find(request[2]) else {
            throw CommandError("ERR Invalid command specified")
        }
        var command = table[index]
        if !command.subcommands.isEmpty, request.count > 3 {
            guard let subcommand = command.subcommand(request[3]) else {
                throw CommandError("ERR Invalid command specified")
            }
            command = subcommand
        }
        guard command.keys.positions.first > 0, !withFlags || command.keys.flags != [["not_key"]]
        else {
            throw CommandError("ERR The command has no key arguments")
        }
        guard command.acceptsCount(request.count - 2) else {
            throw CommandError("ERR Invalid number of arguments specified for command")
        }
        guard let indices = command.keys.positions.indices(in: request, after: 2) else {
            if command.flags.contains(.noMandatoryKeys) { return reply.array(0) }
            throw CommandError("ERR Invalid arguments specified for command")
        }
        reply.array(indices.count)
        for (number, index) in indices.enumerated() {
            if withFlags { reply.array(2) }
            reply.bulk(request[index])
            if withFlags { words(flags(ofKey: number, of: command, request), &reply) }
        }
    }

    /// Resolves `variable_flags` by the options in a request of `COMMAND GETKEYSANDFLAGS`.
    private static func flags(
        ofKey number: Int, of command: Command, _ request: borrowing Request
    ) -> [String] {
        let flags = command.keys.flags[number == 0 ? 0 : command.keys.flags.count - 1]
        guard flags.contains("variable_flags") else { return flags }
        if flags.contains("delete") { return [request.count > 4 ? "RW" : "RM", "delete"] }
        return switch CommandNeeds(command).access(toKey: number, of: request, after: 2) {
        case .read: ["RO", "access"]
        case .write: ["OW", "update"]
        default: ["RW", "access", "update"]
        }
    }
}
