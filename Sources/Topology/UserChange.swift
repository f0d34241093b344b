package import Primitives

/// A user in the metadata.
package struct UserRecord: Equatable, Sendable {
    /// Passwords and permissions. The metadata doesn't look into them.
    package var rules: [UInt8]
    /// Tells it from an earlier user of the same name.
    package var createdEpoch: UInt64

    /// Stands for a user's rules, or for there being no such user.
    package static func digest(of record: UserRecord?) -> UInt64 {
        record.map { max(1, stableHash($0.rules)) } ?? 0
    }
}

/// A change of users, all of it or nothing.
///
/// It is made only if the users are still as its node saw them, so that two changes at a time don't undo each other. Until then
/// the node proposes it again, worked out anew, with the same mark: one of these is made.
package struct UserChange: Equatable, Sendable {
    package struct Edit: Equatable, Sendable {
        package var name: UserName
        /// The ``UserRecord/digest(of:)`` of what it is made from.
        package var former: UInt64
        /// `nil` removes the user.
        package var rules: [UInt8]?

        package init(_ name: UserName, from former: UserRecord?, to rules: [UInt8]?) {
            (self.name, self.former, self.rules) = (name, UserRecord.digest(of: former), rules)
        }
    }

    package var node: NodeID
    package var mark: ParameterChangeMark
    package var edits: [Edit]

    package init(node: NodeID, mark: ParameterChangeMark, edits: [Edit]) {
        (self.node, self.mark, self.edits) = (node, mark, edits)
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: node.rawValue)
        mark.encode(into: &bytes)
        bytes.append(littleEndian: UInt32(edits.count))
        for edit in edits {
            bytes.append(sized: edit.name.bytes)
            bytes.append(littleEndian: edit.former)
            // No user has no rules.
            bytes.append(sized: edit.rules ?? [])
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        node = NodeID(try reader.read(UInt64.self, "node"))
        mark = try ParameterChangeMark(reading: &reader)
        edits = []
        for _ in 0..<(try reader.read(UInt32.self, "users")) {
            var edit = Edit(UserName(try reader.readSized("user")), from: nil, to: nil)
            edit.former = try reader.read(UInt64.self, "former rules")
            let rules = try reader.readSized("rules")
            if !rules.isEmpty { edit.rules = rules }
            edits.append(edit)
        }
    }
}
