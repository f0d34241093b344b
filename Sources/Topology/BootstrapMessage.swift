package import Primitives

/// What nodes ask one another before they have a cluster, by datagrams that may be lost, repeated or
/// reordered.
package enum BootstrapMessage: Equatable, Sendable {
    /// "Who are you?"
    case question(Question)
    case answer(Answer)

    package struct Question: Equatable, Sendable {
        /// Comes back in the answer, which thereby counts for the address that was asked.
        package var nonce: UInt64
        package var sender: NodeID
        package var name: String
        /// The cluster that the sender wants to be registered with.
        package var joining: ClusterID?
        package var addresses: AdvertisedAddresses

        package init(
            nonce: UInt64, sender: NodeID, name: String, joining: ClusterID?,
            addresses: AdvertisedAddresses
        ) {
            self.nonce = nonce
            self.sender = sender
            self.name = name
            self.joining = joining
            self.addresses = addresses
        }
    }

    package struct Answer: Equatable, Sendable {
        package var nonce: UInt64
        package var sender: NodeID
        package var name: String
        /// Digest of the set that the sender would promise itself to.
        package var seen: UInt64?
        /// Digest of the set that the sender has durably promised itself to.
        package var promise: UInt64?
        /// The sender's cluster.
        package var clusterID: ClusterID?
        /// Its initial members; empty without a cluster.
        package var initialMembers: [Member]
        /// Whether any other node has joined them. Older versions don't tell.
        package var hasGrown = false
        /// Whether this member would bootstrap a cluster of its own without its data. Older versions don't tell.
        package var mayBootstrapAlone = false
        /// The asker's replica of group 0, once the asker is registered.
        package var replica: ReplicaID?
        /// What database 0 of the plain listener would be in a cluster that the sender bootstraps.
        package var plainDatabaseZero: DatabaseID

        package init(
            nonce: UInt64, sender: NodeID, name: String, seen: UInt64?, promise: UInt64?,
            clusterID: ClusterID?, initialMembers: [Member], replica: ReplicaID?,
            plainDatabaseZero: DatabaseID = .whole(0)
        ) {
            self.plainDatabaseZero = plainDatabaseZero
            self.nonce = nonce
            self.sender = sender
            self.name = name
            self.seen = seen
            self.promise = promise
            self.clusterID = clusterID
            self.initialMembers = initialMembers
            self.replica = replica
        }
    }

    private static let version: UInt8 = 2

    /// The numbers travel between nodes: append only.
    private enum Kind: UInt8 {
        case question = 1
        case answer = 2
    }

    package func encode() -> [UInt8] {
        var bytes = [Self.version]
        switch self {
        case .question(let question):
            bytes.append(Kind.question.rawValue)
            bytes.append(littleEndian: question.nonce)
            bytes.append(littleEndian: question.sender.rawValue)
            bytes.append(sized: question.name)
            bytes.append(littleEndian: question.joining?.rawValue ?? 0)
            question.addresses.encode(into: &bytes)
        case .answer(let answer):
            bytes.append(Kind.answer.rawValue)
            bytes.append(littleEndian: answer.nonce)
            bytes.append(littleEndian: answer.sender.rawValue)
            bytes.append(sized: answer.name)
            // A member sees no set, and older versions take nothing from its answer in this place.
            let growth: UInt64 = answer.hasGrown ? 1 : 0
            bytes.append(littleEndian: answer.clusterID == nil ? answer.seen ?? 0 : growth)
            // Nor does it have a promise.
            bytes.append(littleEndian: answer.mayBootstrapAlone ? 1 : answer.promise ?? 0)
            bytes.append(littleEndian: answer.clusterID?.rawValue ?? 0)
            Configuration(voters: answer.initialMembers).encode(into: &bytes)
            bytes.append(littleEndian: answer.replica?.rawValue ?? 0)
            bytes.append(answer.plainDatabaseZero.rawValue)
        }
        return bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.read(UInt8.self, "founding version") == Self.version else {
            throw DecodingFailure(what: "founding version", offset: 0)
        }
        guard let kind = Kind(rawValue: try reader.read(UInt8.self, "founding message")) else {
            throw DecodingFailure(what: "founding message", offset: 1)
        }
        let nonce = try reader.read(UInt64.self, "nonce")
        guard let sender = try reader.readOptional("sender") else {
            throw DecodingFailure(what: "sender", offset: reader.offset)
        }
        let name = try reader.readText("cluster name")
        switch kind {
        case .question:
            let joining = try reader.readOptional("cluster to join").map { ClusterID($0) }
            self = .question(
                Question(
                    nonce: nonce, sender: NodeID(sender), name: name, joining: joining,
                    addresses: try AdvertisedAddresses(reading: &reader)))
        case .answer:
            let seenOrGrowth = try reader.readOptional("seen set")
            let promiseOrFlag = try reader.readOptional("promise")
            let clusterID = try reader.readOptional("cluster").map { ClusterID($0) }
            let initialMembers = try Configuration(reading: &reader).voters
            let replica = try reader.readOptional("replica").map { ReplicaID($0) }
            let place = reader.offset
            guard let zero = DatabaseID(rawValue: try reader.read(UInt8.self, "database 0")) else {
                throw DecodingFailure(what: "database 0", offset: place)
            }
            var answer = Answer(
                nonce: nonce, sender: NodeID(sender), name: name,
                seen: clusterID == nil ? seenOrGrowth : nil,
                promise: clusterID == nil ? promiseOrFlag : nil,
                clusterID: clusterID, initialMembers: initialMembers, replica: replica,
                plainDatabaseZero: zero)
            answer.mayBootstrapAlone = clusterID != nil && promiseOrFlag != nil
            answer.hasGrown = clusterID != nil && seenOrGrowth != nil
            self = .answer(answer)
        }
        try reader.expectEnd("end of founding message")
    }
}

extension ByteReader {
    /// `nil` where it is 0.
    fileprivate mutating func readOptional(_ what: String) throws(DecodingFailure) -> UInt64? {
        let raw = try read(UInt64.self, what)
        return raw == 0 ? nil : raw
    }
}
