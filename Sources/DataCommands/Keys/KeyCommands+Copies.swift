import Commands
import Keyspace
import Primitives
import RESP

/// The commands that give keys other names.
extension KeyCommands {
    static let rename: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let source = context.locate(request[1], in: keyspace)
        guard source.isPresent else { throw .noSuchKey }
        try checkMayMove(source, in: keyspace)
        if !request[1].equals(request[2]) {
            try context.willMake(keyspace.renamedByteCount(at: source))
            var target = context.locate(request[2], in: keyspace)
            keyspace.rename(source, to: request[2], at: &target)
        }
        reply.ok()
    }

    /// No such key, or it has that name already.
    static let peekRename: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let source = context.locate(request[1], in: keyspace)
        guard source.isPresent else { throw .noSuchKey }
        try checkMayMove(source, in: keyspace)
        guard request[1].equals(request[2]) else { return false }
        reply.ok()
        return true
    }

    static let weighRename: WeighBody = { keyspace, request, context in
        let source = context.locate(request[1], in: keyspace)
        return source.isPresent ? keyspace.renamedByteCount(at: source) : 0
    }

    static let renamenx: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let source = context.locate(request[1], in: keyspace)
        guard source.isPresent else { throw .noSuchKey }
        try checkMayMove(source, in: keyspace)
        var target = context.locate(request[2], in: keyspace)
        guard !target.isPresent else { return reply.integer(0) }
        try context.willMake(keyspace.renamedByteCount(at: source))
        keyspace.rename(source, to: request[2], at: &target)
        reply.integer(1)
    }

    /// No such key, or another one has that name.
    static let peekRenamenx: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let source = context.locate(request[1], in: keyspace)
        guard source.isPresent else { throw .noSuchKey }
        try checkMayMove(source, in: keyspace)
        guard context.locate(request[2], in: keyspace).isPresent else { return false }
        reply.integer(0)
        return true
    }

    /// Two keys with the same holders would be two locks, and a key's name is part of what it promises.
    private static func checkMayMove(_ place: borrowing Place, in keyspace: borrowing Keyspace)
        throws(CommandError)
    {
        if place.type == .stream, keyspace[keyspace.findStream(at: place)].isCapturing {
            throw .notOfCaptureStreams("RENAME or COPY")
        }
        guard let type = place.type, type == .lock || type == .once else { return }
        throw CommandError("ERR a key of the type \(type.name) can't be renamed or copied")
    }

    // MARK: COPY

    static let copy: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let replaces = try copyReplaces(request, context)
        let source = context.locate(request[1], in: keyspace)
        try checkMayMove(source, in: keyspace)
        var target = context.locate(request[2], in: keyspace)
        guard source.isPresent, replaces || !target.isPresent else { return reply.integer(0) }
        if !context.hasElementLimits {
            let size = keyspace.contentSize(at: source)
            try context.willPass(size.elementCount, of: size.type)
        }
        try context.willMake(weight(ofCopying: source, in: keyspace, context))
        keyspace.copy(source, to: request[2], at: &target)
        reply.integer(1)
    }

    /// No such key, or another one is in the way.
    static let peekCopy: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let replaces = try copyReplaces(request, context)
        let source = context.locate(request[1], in: keyspace)
        try checkMayMove(source, in: keyspace)
        if source.isPresent,
            replaces || !context.locate(request[2], in: keyspace).isPresent
        {
            return false
        }
        reply.integer(0)
        return true
    }

    static let weighCopy: WeighBody = { keyspace, request, context in
        let source = context.locate(request[1], in: keyspace)
        return source.isPresent ? weight(ofCopying: source, in: keyspace, context) : 0
    }

    private static func weight(
        ofCopying source: borrowing Place, in keyspace: borrowing Keyspace,
        _ context: borrowing ExecutionContext
    ) -> Int {
        context.hasElementLimits
            ? keyspace.copiedByteCount(at: source)
            : keyspace.contentSize(at: source).memoryByteCount
    }

    /// Whether the copy may take another key's place.
    private static func copyReplaces(
        _ request: borrowing Request, _ context: borrowing ExecutionContext
    ) throws(CommandError) -> Bool {
        var replaces = false
        var index = 3
        while index < request.count {
            if request[index].equalsIgnoringCase("replace") {
                replaces = true
                index += 1
            } else if request[index].equalsIgnoringCase("db"), index + 1 < request.count {
                guard
                    try request[index + 1].integerArgument() == Int64(context.database.number ?? 0)
                else {
                    throw CommandError(
                        context.featureVersion >= FeatureVersion.databaseCopies
                            ? "ERR COPY to another database is not possible in a transaction, in a script or on the "
                                + "cluster port, because that database may be on another shard"
                            : "ERR COPY to another database is not possible: each database may be on "
                                + "another shard, and keys do not move between them")
                }
                index += 2
            } else {
                throw .syntax
            }
        }
        guard !request[1].equals(request[2]) else {
            throw CommandError("ERR source and destination objects are the same")
        }
        return replaces
    }
}
