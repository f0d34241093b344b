import Primitives

/// Which of a node's clients `CLIENT LIST` and `CLIENT KILL` select; all conditions must hold.
package struct ClientFilter: Sendable {
    package enum Kind: UInt8 {
        case normal = 1
        case subscriber = 2
        /// Masters and replicas, which no client is.
        case replication = 3
    }
    /// Their ids; `nil` for all.
    package var ids: [UInt64]?
    /// `nil` for all.
    package var kind: Kind?
    /// Whether clients of the cluster port are left out.
    package var isStandaloneOnly = false
    package var user: UserName?
    package var address: String?
    package var localAddress: String?
    /// Connected for at least this many seconds.
    package var age: Int?
    /// The connection that is left out.
    package var except: NodeConnection?
    package var askedAt: Moment
    /// Whose command it is: closed once it has its reply.
    package var asker: NodeConnection?

    package init(
        ids: [UInt64]? = nil, kind: Kind? = nil, isStandaloneOnly: Bool = false,
        user: UserName? = nil, address: String? = nil, localAddress: String? = nil, age: Int? = nil,
        askedAt: Moment
    ) {
        self.ids = ids
        self.kind = kind
        self.isStandaloneOnly = isStandaloneOnly
        self.user = user
        self.address = address
        self.localAddress = localAddress
        self.age = age
        self.askedAt = askedAt
    }

    /// Whether the type is the only condition. `CLIENT KILL` then stays local, because operators drain a node that way.
    package var isTypeOnly: Bool {
        kind != nil && ids == nil && user == nil && address == nil && localAddress == nil
            && age == nil
    }
}

/// The wire format: each condition is a tag and its value. ``except`` and ``asker`` concern only the asking node.
extension ClientFilter {
    private enum Tag: UInt8 {
        case id = 1
        case kind = 2
        case standaloneOnly = 3
        case user = 4
        case address = 5
        case localAddress = 6
        case age = 7
    }

    package func encode(into bytes: inout [UInt8]) {
        for id in ids ?? [] {
            bytes.append(Tag.id.rawValue)
            bytes.append(littleEndian: id)
        }
        if let kind { bytes += [Tag.kind.rawValue, kind.rawValue] }
        if isStandaloneOnly { bytes.append(Tag.standaloneOnly.rawValue) }
        if let user {
            bytes.append(Tag.user.rawValue)
            bytes.append(sized: user.bytes)
        }
        if let address {
            bytes.append(Tag.address.rawValue)
            bytes.append(sized: address)
        }
        if let localAddress {
            bytes.append(Tag.localAddress.rawValue)
            bytes.append(sized: localAddress)
        }
        if let age {
            bytes.append(Tag.age.rawValue)
            bytes.append(littleEndian: UInt64(age))
        }
    }

    /// Reads to the end. An unknown condition is an error, since ignoring it would select too many clients.
    package init(reading reader: inout ByteReader, now: Moment) throws(DecodingFailure) {
        self.init(askedAt: now)
        var listed: [UInt64] = []
        while !reader.isAtEnd {
            let unknown = DecodingFailure(what: "client condition", offset: reader.offset)
            switch Tag(rawValue: try reader.read(UInt8.self, "client condition")) {
            case .id: listed.append(try reader.read(UInt64.self, "client ID"))
            case .kind:
                kind = Kind(rawValue: try reader.read(UInt8.self, "client type"))
                if kind == nil { throw unknown }
            case .standaloneOnly: isStandaloneOnly = true
            case .user: user = UserName(try reader.readSized("user"))
            case .address: address = try reader.readText("address")
            case .localAddress: localAddress = try reader.readText("local address")
            case .age: age = try reader.readQuantity("age")
            case nil: throw unknown
            }
        }
        if !listed.isEmpty { ids = listed }
    }
}

/// A client as `CLIENT LIST` shows it.
package struct ClientLine: Sendable {
    package var id: UInt64
    package var text: String

    package init(id: UInt64, text: String) {
        self.id = id
        self.text = text
    }
}
