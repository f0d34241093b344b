import RESP

/// What `CLIENT TRACKING` says (Redis: "Client-side caching reference").
package struct TrackingOptions: Sendable {
    package private(set) var isOn = false
    /// The id of the client that gets the invalidations instead.
    package private(set) var redirect: UInt64?
    /// Whether the client hears of all keys with its prefixes, and not of those that it has read.
    package private(set) var isBroadcast = false
    package var prefixes: [[UInt8]] = []
    package private(set) var optsIn = false
    package private(set) var optsOut = false
    /// Whether the client hears nothing of its own writes.
    package private(set) var skipsOwn = false

    package static let noSuchClient = CommandError(
        "ERR The client ID you want redirect to does not exist")

    package init(_ request: borrowing Request) throws(CommandError) {
        var index = 3
        while index < request.count {
            let hasValue = index + 1 < request.count
            if request[index].equalsIgnoringCase("redirect"), hasValue {
                guard redirect == nil else {
                    throw CommandError("ERR A client can only redirect to a single other client")
                }
                index += 1
                redirect = UInt64(clamping: try request[index].integerArgument())
            } else if request[index].equalsIgnoringCase("prefix"), hasValue {
                index += 1
                prefixes.append(request.copy(index))
            } else if request[index].equalsIgnoringCase("bcast") {
                isBroadcast = true
            } else if request[index].equalsIgnoringCase("optin") {
                optsIn = true
            } else if request[index].equalsIgnoringCase("optout") {
                optsOut = true
            } else if request[index].equalsIgnoringCase("noloop") {
                skipsOwn = true
            } else {
                throw .syntax
            }
            index += 1
        }
        isOn = request[2].equalsIgnoringCase("on")
        guard isOn || request[2].equalsIgnoringCase("off") else { throw .syntax }
    }

    /// Checks that tracking can be turned on with these options.
    ///
    /// - Parameter present: The client's so far, if it is tracked already.
    /// - Throws: Why not.
    package func check(after present: TrackingOptions?) throws(CommandError) {
        guard isBroadcast || prefixes.isEmpty else {
            throw CommandError("ERR PREFIX option requires BCAST mode to be enabled")
        }
        let again =
            "before disabling tracking for this client, and then re-enabling it with a different mode."
        if let present, present.isBroadcast != isBroadcast {
            throw CommandError("ERR You can't switch BCAST mode on/off \(again)")
        }
        if isBroadcast, optsIn || optsOut {
            throw CommandError("ERR OPTIN and OPTOUT are not compatible with BCAST")
        }
        if optsIn, optsOut {
            throw CommandError("ERR You can't specify both OPTIN mode and OPTOUT mode")
        }
        if let present, optsIn && present.optsOut || optsOut && present.optsIn {
            throw CommandError("ERR You can't switch OPTIN/OPTOUT mode \(again)")
        }
        try checkPrefixes(besides: present?.prefixes ?? [])
    }

    private func checkPrefixes(besides present: [[UInt8]]) throws(CommandError) {
        guard prefixes.count + present.count <= prefixLimit else {
            throw CommandError("ERR a client can have \(prefixLimit) prefixes at most")
        }
        for (index, prefix) in prefixes.enumerated() {
            for (others, name) in [
                (present[...], "an existing"), (prefixes[(index + 1)...], "another provided"),
            ] {
                guard
                    let other = others.first(where: {
                        $0.starts(with: prefix) || prefix.starts(with: $0)
                    })
                else { continue }
                throw CommandError(
                    "ERR Prefix '\(String(decoding: prefix, as: UTF8.self))' overlaps with \(name) "
                        + "prefix '\(String(decoding: other, as: UTF8.self))'. Prefixes for a single "
                        + "client must not overlap.")
            }
        }
    }
}

/// Each prefix is compared with each other one.
private let prefixLimit = 1000
