import Primitives

/// The users that `ACL SETUSER` has made.
extension ClusterMetadata {
    /// The most users, and the most bytes of all their names and rules.
    private static let userLimit = 10_000
    private static let userByteLimit = 4 << 20

    mutating func change(_ change: UserChange) -> MetadataOutcome {
        guard nodes[change.node] != nil else {
            return .refused("node \(change.node) is not registered")
        }
        guard parameterChanges[change.node]?.covers(change.mark) != true,
            change.edits.allSatisfy({ UserRecord.digest(of: users[$0.name]) == $0.former })
        else { return .unchanged }
        var changed = users
        for edit in change.edits {
            changed[edit.name] = edit.rules.map {
                UserRecord(rules: $0, createdEpoch: users[edit.name]?.createdEpoch ?? epoch + 1)
            }
        }
        guard changed.count <= Self.userLimit,
            changed.reduce(0, { $0 + $1.0.bytes.count + $1.1.rules.count }) <= Self.userByteLimit
        else {
            return .refused(
                "there may be \(Self.userLimit) users, with \(Self.userByteLimit >> 20) MB of rules in all"
            )
        }
        users = changed
        parameterChanges[change.node] = change.mark
        return self.changed()
    }

    func encodeUsers(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(users.count))
        for (name, user) in users {
            bytes.append(sized: name.bytes)
            bytes.append(littleEndian: user.createdEpoch)
            bytes.append(sized: user.rules)
        }
    }

    mutating func decodeUsers(_ reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "users")) {
            let name = UserName(try reader.readSized("user"))
            let epoch = try reader.read(UInt64.self, "epoch of a user")
            users[name] = UserRecord(rules: try reader.readSized("rules"), createdEpoch: epoch)
        }
    }
}
