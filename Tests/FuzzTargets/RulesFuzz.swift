import Commands
import Primitives
import RESP

/// Input: lines. The first has the rules of `ACL SETUSER`, each other one a request.
enum RulesFuzz {
    static func run(_ input: inout FuzzInput) throws(Finding) {
        let bytes = input.rest()
        let lines = bytes.split(separator: 0x0A).map {
            $0.split(separator: 0x20).map { [UInt8]($0) }
        }
        _ = UserPermissions(decoding: bytes)
        var user = User(allowsChannels: false)
        guard let rules = lines.first,
            (try? user.change(by: rules, allowsChannels: false, setting: nil)) != nil
        else { return }
        let kept = User(decoding: user.encode())
        try expectEqual(kept.words, user.words, "a user, and that user as it is kept")
        // What `ACL LIST` shows must make the same user, as after a restore.
        var listed = User(allowsChannels: false)
        let isTaken =
            (try? listed.change(by: user.words, allowsChannels: false, setting: nil)) != nil
        try expect(isTaken, "the rules that are shown are refused")
        let permissions = [user, kept, listed].map {
            UserPermissions(of: $0, named: UserName([0x75]))
        }
        for words in lines.dropFirst().prefix(20) where !words.isEmpty {
            try check(words, by: permissions)
        }
    }

    private static func check(_ words: [[UInt8]], by all: [UserPermissions?]) throws(Finding) {
        var bytes: [UInt8] = []
        bytes.append(request: words)
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser().parse(bytes.span, into: &frame) else { return }
        let request = Request(bytes: bytes.span, frame: frame)
        guard let row = CommandTable.standard.row(of: request) else { return }
        var (denials, works): ([Denial?], [Int]) = ([], [])
        for permissions in all + [
            try all[0].map { permissions throws(Finding) in try carried(permissions) }
        ] {
            var work = 0
            denials.append(permissions?.denial(of: request, row: row, work: &work))
            works.append(work)
        }
        try expect(
            denials.allSatisfy { $0 == denials[0] }, "one user gets several verdicts: \(denials)")
        try expectEqual(works[0], works[3], "the work on the client's node and on a replica")
        _ = denials[0]?.error(for: request, row: row)
        _ = denials[0]?.object(in: request, row: row)
    }

    /// As a replica finds them in a script.
    private static func carried(_ permissions: UserPermissions) throws(Finding) -> UserPermissions {
        var bytes: [UInt8] = []
        bytes.append(request: [Array("evalsha_ro".utf8)])
        var frame = RequestFrame()
        _ = try? RequestParser().parse(bytes.span, into: &frame)
        let script = ScriptPermissions.adding(
            permissions, to: Request(bytes: bytes.span, frame: frame))
        _ = try? RequestParser().parse(script.span, into: &frame)
        let word = Request(bytes: script.span, frame: frame).copy(0)
        try expectEqual(
            ScriptPermissions.nameByteCount(in: word.span), 10, "the name of a script with rights")
        return UserPermissions(decoding: Array(word[11...]))
    }

    static var seeds: [[UInt8]] {
        [
            "on >a #\(String(repeating: "0f", count: 32)) <a ~k* %R~r[a-c]? &c* +@all -@dangerous +keys\nget k1\nkeys *\nset ra1 x",
            "reset nopass -@all +select|0 +config -config|set +config|set -migrate\nselect 0\nselect 1\nconfig set a b",
            "(+@read %R~*) (+@write %W~w*) (+sort ~l ) +publish &x\nsort l by * store w\ncopy a w\npublish x y\npsubscribe x",
            "allkeys resetkeys ~a) (~b) +get) +@stream -xadd +eval\nxread streams a) b 0 0\neval x 2 a)\nbitfield b get u1 0",
            "+@all -get +@string -@read +get -@string %W~a %R~a clearselectors\nget a\nset a b get\nmset a 1 b 2\nonce a",
        ].map { Array($0.utf8) }
    }
}
