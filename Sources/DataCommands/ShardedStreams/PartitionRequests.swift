import Commands
import Keyspace
import Primitives
import RESP

/// What a client's node asks of a sharded stream's own key, and of its partitions, beside what clients may ask of any
/// stream. Clients can't send these: they are in no command table.
enum PartitionRequests {
    static let rows: [Command] = [
        row(
            "SHARDING-BEGIN key count:integer field", flags: [.write, .coordinates],
            .write(begin, peek: peekBegin)),
        row("SHARDING-READY key incarnation", flags: [.write], .write(ready)),
        row("SHARDING-GET key", flags: [.readonly], on: .follower, .read(get)),
        row(
            "SHARDING-AWAIT key incarnation [BLOCK milliseconds] [DELETION]",
            flags: [.readonly, .blocking], .read(awaitReady)),
        row("SHARDING-EXPIRE key incarnation deadline:integer", flags: [.write], .write(expire)),
        row("SHARDING-END key incarnation", flags: [.write], .write(end)),
        row("SHARDING-LIST key", flags: [.readonly], .read(PartitionFlush.list)),
        row("PARTITION-MAKE key number:integer", flags: [.write, .coordinates], .write(make)),
        row("PARTITION-RAISE key id", flags: [.write], .write(raise, peek: peekRaise)),
        row(
            """
            PARTITION-AWAIT <group_consumer: GROUP group consumer> [COUNT count]
            [MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer] [BLOCK milliseconds]
            [CLAIM min-idle-time:integer] [NOACK] [WITHDELIVERY] STREAMS key [key ...] id [id ...]
            """, flags: [.readonly, .blocking, .movableKeys], .read(awaitEntries)),
    ]

    private static func row(
        _ line: String, flags: CommandFlags, on replica: CommandBehavior.Replica = .leader,
        _ body: Command.Body
    ) -> Command {
        let isWrite = flags.contains(.write)
        return Command(
            line, "", since: "", group: .stream, complexity: "O(1)", flags: flags,
            keys: isWrite ? "RW update" : "RO",
            does: isWrite ? .write(.brief, .namedKeys, .none) : .read(.brief, .namedKeys, replica),
            body: body)
    }

    // MARK: The stream's own key

    /// What the key holds; `nil` when it is something else than a sharded stream, or that of its dead letters.
    private static func sharding(
        at place: borrowing Place, in keyspace: borrowing Keyspace
    ) -> StreamSharding? {
        guard place.type == .sharding else { return nil }
        let sharding = StreamSharding(keyspace.bytes(at: place))
        return sharding?.holdsDeadLetters == true ? nil : sharding
    }

    /// Begins to make a sharded stream, and answers what its key then holds, and what it held before: empty, or what an
    /// attempt has left that came to no end. While another attempt is young, it answers only what that has written.
    private static let begin: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        if try peekBegin(keyspace, request, &context, &reply) { return }
        var place = context.locate(request[1], in: keyspace)
        let former = sharding(at: place, in: keyspace)
        let sharding = StreamSharding(
            incarnation: nextIncarnation(&context), partitionCount: try count(of: request),
            field: request.copy(3))
        set(sharding, of: request[1], at: &place, in: &keyspace, &context)
        reply.array(2)
        reply.bulk(sharding.bytes)
        reply.bulk(former?.bytes ?? [])
    }

    /// Partitions are named by their stream's hash slot and incarnation. With spread rules, two shards create streams of one hash slot,
    /// so the home shard uses odd tokens and the slot's owner even ones.
    private static func nextIncarnation(_ context: inout ExecutionContext) -> UInt64 {
        let token = context.nextToken()
        guard let home = context.database.slot else { return token }
        return (token % 2 == 1) == (context.slot == home) ? token : context.nextToken()
    }

    /// It is there already, or can't be made.
    private static let peekBegin: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let place = context.locate(request[1], in: keyspace)
        guard let dead = Keyspace.deadLetterKey(of: request[1]) else {
            throw CommandError(
                "ERR the key can't be a sharded stream's: its dead letters need a name of their own in "
                    + "the same slot")
        }
        guard place.isPresent else {
            guard !context.locate(dead.span, in: keyspace).isPresent else {
                throw CommandError(
                    "ERR the key '\(String(decoding: dead, as: UTF8.self))' exists, and is needed for the "
                        + "stream's dead letters")
            }
            return false
        }
        guard let known = sharding(at: place, in: keyspace) else {
            throw CommandError(
                "ERR the key exists: PARTITIONS must be set before anything else of a stream")
        }
        guard known.isReady else {
            // A token is a time in microseconds. For a peek on an idle shard, `now` doesn't advance.
            let age = context.present - Int64(known.incarnation / 1000)
            guard age < attemptMilliseconds else { return false }
            reply.array(1)
            reply.bulk(known.bytes)
            return true
        }
        guard known.partitionCount == Int(try count(of: request)),
            request[3].equals(known.field.span)
        else {
            throw CommandError(
                "ERR the stream has \(known.partitionCount) PARTITIONS BY "
                    + "\(String(decoding: known.field, as: UTF8.self)), and keeps them")
        }
        reply.array(2)
        reply.bulk(known.bytes)
        reply.bulk([])
        return true
    }

    /// After so long, an attempt counts as given up.
    private static let attemptMilliseconds: Int64 = 5000

    /// Waits until the key holds something else or, without `DELETION`, until the stream is complete.
    private static let awaitReady: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        let place = context.locate(request[1], in: keyspace)
        // After its timeout, the request is repeated without `BLOCK`, and must not wait again.
        let (hasBlock, awaitsDeletion) = (request.count > 4, request.count.isMultiple(of: 2))
        if let known = known(request, at: place, in: keyspace), !known.isReady || awaitsDeletion {
            let time = hasBlock ? try request[4].integerArgument() : nil
            return context.waitOrGiveUp(time, &reply)
        }
        reply.integer(1)
    }

    private static func count(of request: borrowing Request) throws(CommandError) -> Int {
        Int(try request[2].number("PARTITIONS", in: 1...Int64(StreamSharding.partitionLimit)))
    }

    /// Writes it to the stream's key, and to that of its dead letters, which keep their deadlines.
    private static func set(
        _ sharding: StreamSharding, of key: Span<UInt8>, at place: inout Place,
        in keyspace: inout Keyspace, _ context: inout ExecutionContext
    ) {
        let deadline = place.isPresent ? place.deadline : Keyspace.noDeadline
        keyspace.setBytes(
            sharding.bytes.span, .sharding, of: key, at: &place, deadline: deadline)
        guard let name = Keyspace.deadLetterKey(of: key) else { return }
        var deadPlace = context.locate(name.span, in: keyspace)
        var dead = sharding
        dead.holdsDeadLetters = true
        keyspace.setBytes(
            dead.bytes.span, .sharding, of: name.span, at: &deadPlace, deadline: deadline)
    }

    /// What the key holds, if that is the sharded stream that the request means, and not a later one.
    private static func known(
        _ request: borrowing Request, at place: borrowing Place, in keyspace: borrowing Keyspace
    ) -> StreamSharding? {
        let known = sharding(at: place, in: keyspace)
        return known.flatMap {
            request[2].equals(Array(String($0.incarnation).utf8).span) ? $0 : nil
        }
    }

    /// All partitions are made.
    private static let ready: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        var place = context.locate(request[1], in: keyspace)
        guard var sharding = known(request, at: place, in: keyspace) else {
            return reply.integer(0)
        }
        sharding.isReady = true
        set(sharding, of: request[1], at: &place, in: &keyspace, &context)
        reply.integer(1)
    }

    private static let get: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = context.locate(request[1], in: keyspace)
        guard place.type == .sharding else { return reply.null() }
        reply.bulk(keyspace.bytes(at: place))
    }

    /// Sets the deadline that the partitions have; below 0: none.
    private static let expire: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let deadline = try request[3].integerArgument()
        var place = context.locate(request[1], in: keyspace)
        guard known(request, at: place, in: keyspace) != nil else { return reply.integer(0) }
        keyspace.setDeadline(deadline < 0 ? Keyspace.noDeadline : deadline, at: &place)
        if let name = Keyspace.deadLetterKey(of: request[1]) {
            var dead = context.locate(name.span, in: keyspace)
            if dead.type == .sharding {
                keyspace.setDeadline(deadline < 0 ? Keyspace.noDeadline : deadline, at: &dead)
            }
        }
        reply.integer(1)
    }

    /// The partitions are gone.
    private static let end: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = context.locate(request[1], in: keyspace)
        guard known(request, at: place, in: keyspace) != nil else { return reply.integer(0) }
        keyspace.remove(&place)
        if let name = Keyspace.deadLetterKey(of: request[1]) {
            var dead = context.locate(name.span, in: keyspace)
            if dead.type == .sharding { keyspace.remove(&dead) }
        }
        reply.integer(1)
    }

    // MARK: Partitions

    private static let make: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let number = try request[2].number("the number", in: 0...999)
        var place = context.locate(request[1], in: keyspace)
        if !place.isPresent {
            keyspace.addStream(request[1], at: &place)
            let stream = keyspace.findStream(at: place)
            keyspace[stream].partition = Int(number)
        }
        reply.ok()
    }

    /// Answers the ID that all later ones of the partition exceed, after it was raised to the given one where it can be.
    private static let raise: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let id = try StreamID(argument: request[2])
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            throw .partitionGone
        }
        reply.id(keyspace[stream].raiseLastID(to: id))
    }

    /// It is as high already.
    private static let peekRaise: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let id = try StreamID(argument: request[2])
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            throw .partitionGone
        }
        let last = keyspace[stream].lastID
        let raised = keyspace[stream].lastIDRaised(to: id)
        guard raised == last || context.fault == .partitionsNotRaised else { return false }
        reply.id(raised)
        return true
    }

    private static let awaitEntries: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try StreamReadOptions(parsing: request, .xreadgroup)
        let reading = try GroupReading(
            request, options, key: options.keys.lowerBound, keyspace, &context)
        guard reading.hasNothing(options, keyspace, context) else {
            return reply.integer(1)
        }
        // One of those who wait for the same is going to take it.
        let group = BlockedClientQueue.hash(of: request[options.groupIndex], in: .sharded)
        let line = group ^ UInt64(bitPattern: options.claimedIdleTime ?? 0) | 1
        context.waitOrGiveUp(options.waitMilliseconds, &reply, line: line)
    }
}
