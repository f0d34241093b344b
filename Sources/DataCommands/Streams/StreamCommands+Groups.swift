import Commands
import Keyspace
import Primitives
import RESP

/// `XGROUP`: groups of consumers are made, changed and removed.
extension StreamCommands {
    /// What `XGROUP CREATE` and `XGROUP SETID` have behind the ID.
    private struct GroupOptions {
        private(set) var createsStream = false
        private(set) var entriesRead: Int64?

        init(parsing request: borrowing Request, isNew: Bool) throws(CommandError) {
            var index = 5
            while index < request.count {
                if isNew, request[index].equalsIgnoringCase("mkstream") {
                    createsStream = true
                    index += 1
                } else if request[index].equalsIgnoringCase("entriesread"),
                    index + 1 < request.count
                {
                    let count = try request[index + 1].integerArgument()
                    guard count >= -1 else {
                        throw CommandError("ERR value for ENTRIESREAD must be positive or -1")
                    }
                    entriesRead = count < 0 ? nil : count
                    index += 2
                } else {
                    throw UnknownCommand.subcommandSyntaxError(for: request, container: "xgroup")
                }
            }
        }

        /// No group has read more entries than were added.
        func entriesRead(of stream: borrowing Stream) -> Int64? {
            entriesRead.map { min($0, Int64(clamping: stream.addedCount)) }
        }
    }

    static let xgroupCreate: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let (id, options) = try checkNewGroup(request, keyspace, &context)
        var place = context.locate(request[2], in: keyspace)
        if !place.isPresent { keyspace.addStream(request[2], at: &place) }
        let stream = keyspace.findStream(at: place)
        let entriesRead = options.entriesRead(of: keyspace[stream])
        keyspace[stream].addGroup(request[3], lastID: id, entriesRead: entriesRead)
        reply.ok()
    }

    /// Only for its errors: many clients make their group each time they start.
    static let peekXgroupCreate: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        _ = try checkNewGroup(request, keyspace, &context)
        return false
    }

    /// Checks that the group can be made; returns the last entry that it has read.
    private static func checkNewGroup(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> (StreamID, GroupOptions) {
        let options = try GroupOptions(parsing: request, isNew: true)
        let stream = try context.locateStream(request[2], in: keyspace)
        guard stream != nil || options.createsStream else { throw .noStreamForGroup }
        guard request.count <= 8 else {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "xgroup")
        }
        let id =
            request[4].is("$")
            ? stream.map { keyspace[$0].lastID } ?? .smallest
            : try StreamID(argument: request[4])
        if let stream, keyspace[stream].findGroup(request[3]) != nil {
            throw CommandError("BUSYGROUP Consumer Group name already exists")
        }
        return (id, options)
    }

    static let xgroupSetID: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try GroupOptions(parsing: request, isNew: false)
        let (stream, group) = try context.locateKnownGroup(of: request, in: keyspace)
        guard request.count <= 7 else {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "xgroup")
        }
        let id =
            request[4].is("$")
            ? keyspace[stream].lastID : try StreamID.bound(request[4], sequence: 0)
        let entriesRead = options.entriesRead(of: keyspace[stream])
        let unreadCount =
            keyspace[stream][group: group].isFair ? keyspace[stream].count(after: id) : 0
        let listedCount = keyspace[stream][group: group].fairBacklogCount
        if unreadCount + listedCount > 0 { try context.willSort((unreadCount, listedCount)) }
        keyspace[stream].setLastID(id, entriesRead: entriesRead, of: group)
        keyspace[stream].lookForDone()
        reply.ok()
    }

    static let xgroupDestroy: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[2], in: keyspace) else {
            throw .noStreamForGroup
        }
        guard let group = keyspace[stream].findGroup(request[3]) else { return reply.integer(0) }
        keyspace[stream].removeGroup(group)
        keyspace[stream].lookForDone()
        reply.integer(1)
    }

    /// No such group.
    static let peekXgroupDestroy: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[2], in: keyspace) else {
            throw .noStreamForGroup
        }
        guard keyspace[stream].findGroup(request[3]) == nil else { return false }
        reply.integer(0)
        return true
    }

    static let xgroupCreateConsumer: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateKnownGroup(of: request, in: keyspace)
        guard keyspace[stream][group: group].findConsumer(request[4]) == nil else {
            return reply.integer(0)
        }
        _ = keyspace[stream][group: group].addConsumer(request[4], now: context.now)
        reply.integer(1)
    }

    /// The consumer is there.
    static let peekXgroupCreateConsumer: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateKnownGroup(of: request, in: keyspace)
        guard keyspace[stream][group: group].findConsumer(request[4]) != nil else { return false }
        reply.integer(0)
        return true
    }

    static let xgroupDelConsumer: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateKnownGroup(of: request, in: keyspace)
        guard let consumer = keyspace[stream][group: group].findConsumer(request[4]) else {
            return reply.integer(0)
        }
        if context.featureVersion >= FeatureVersion.deliveryOwners,
            keyspace[stream][group: group].isQueue
        {
            try context.willWork(
                keyspace[stream][group: group].pendingCount(of: consumer) * Stream.workByEntry)
            var ids: [StreamID] = []
            keyspace[stream][group: group].forEachPending(in: .smallest ... .largest, of: consumer)
            { id, _ in
                ids.append(id)
                return true
            }
            for id in ids { keyspace[stream][group: group].noteLateWorker(of: id) }
        }
        reply.integer(keyspace[stream][group: group].removeConsumer(consumer))
        keyspace[stream].lookForDone()
    }

    /// No such consumer.
    static let peekXgroupDelConsumer: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateKnownGroup(of: request, in: keyspace)
        guard keyspace[stream][group: group].findConsumer(request[4]) == nil else { return false }
        reply.integer(0)
        return true
    }
}

extension ExecutionContext {
    /// Looks up the group of an `XGROUP` that needs one.
    fileprivate mutating func locateKnownGroup(
        of request: borrowing Request, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> (stream: StreamPlace, group: Int) {
        guard let stream = try locateStream(request[2], in: keyspace) else {
            throw .noStreamForGroup
        }
        guard let group = keyspace[stream].findGroup(request[3]) else {
            throw .noGroup(request[3], ofKey: request[2])
        }
        return (stream, group)
    }
}

extension CommandError {
    fileprivate static let noStreamForGroup = CommandError(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to "
            + "use the MKSTREAM option to create an empty stream automatically.")
}
