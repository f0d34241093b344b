import Expectations
import Testing

@testable import Commands

/// The lines of the table are tested by the pages of the docs and by what `COMMAND DOCS` answers.
@Suite("Syntax line") struct SyntaxLineTests {
    private static func command(_ line: String) -> Command {
        Command(
            line, "", since: "1.0.0", group: .generic, complexity: "O(1)", flags: [],
            does: .server(.brief), body: .session(.help))
    }

    @Test(
        "a line without marks is printed as it was written",
        arguments: [
            "PING [message]", "HSET key field value [field value ...]",
            "HRANDFIELD key [count [WITHVALUES]]", "CLIENT REPLY <ON | OFF | SKIP>",
            "HGETDEL key FIELDS numfields field [field ...]",
            "SORT key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]]",
            "GEOSEARCH key <FROMMEMBER member | FROMLONLAT longitude latitude>"
                + " <BYRADIUS radius <M | KM> | BYBOX width height <M | KM>>",
            "XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
        ])
    func printed(text: String) throws {
        let line = try SyntaxLine(parsing: text)
        let words = line.names.map { $0.uppercased() } + line.arguments.map(\.syntax)
        expect(words.joined(separator: " "), equals: text)
    }

    @Test("marks say what the printed line leaves out") func marks() throws {
        let line = try SyntaxLine(
            parsing: "CLIENT X [mode: A | B yes/no:double]@7.4.0 at:port:integer <data: key v> ...")
        expect(line.names, equals: ["client", "x"])
        expect(line.arguments.map(\.name), equals: ["mode", "at:port", "data"])
        expect(line.arguments.map(\.kind), equals: [.oneOf, .integer, .block])
        expect(line.arguments.map(\.since), equals: ["7.4.0", nil, nil])
        expect(line.arguments.map(\.flags), equals: [.optional, [], .multiple])
        expect(line.arguments[0].arguments.map(\.name), equals: ["a", "yes/no"])
        expect(line.arguments[0].arguments.map(\.token), equals: ["A", "B"])
        expect(line.arguments[0].arguments.map(\.kind), equals: [.pureToken, .double])
    }

    @Test(
        "arity and the places of keys follow",
        arguments: [
            ("TIME", 1, 0, 0, 0), ("X [option] key", -2, 0, 0, 0), ("GET key", 2, 1, 1, 1),
            ("MEMORY USAGE key [SAMPLES count]", -3, 2, 2, 1),
            ("RENAME key newkey", 3, 1, 2, 1), ("MSET key value [key value ...]", -3, 1, -1, 2),
            ("CLIENT SETINFO <LIB-NAME name | LIB-VER version>", 4, 0, 0, 0),
            ("CLIENT KILL <address | [ID id] | [USER name]>", -3, 0, 0, 0),
            ("X <A | B c>", -2, 0, 0, 0),
            ("BITOP <AND | OR> destkey:key key [key ...]", -4, 2, -1, 1),
            ("BLPOP key [key ...] timeout:double", -3, 1, -2, 1),
            ("MSETEX numkeys <data: key value> ... [NX | XX]", -4, 2, 0, 2),
            ("XREAD [COUNT count] STREAMS key [key ...] id [id ...]", -4, 2, 0, 1),
            ("X <GROUP group> [COUNT count] KEYS key [key ...] id [id ...]", -6, 4, 0, 1),
        ])
    func places(text: String, arity: Int, first: Int, last: Int, step: Int) throws {
        let line = try SyntaxLine(parsing: text)
        expect(line.arity, equals: arity)
        expect([line.keys.first, line.keys.last, line.keys.step], equals: [first, last, step])
        expect(line.keys.countIndex, equals: (text.contains("numkeys") ? 1 : 0))
        let tokens = ["STREAMS", "KEYS"].filter { text.contains("\($0) key") }
        expect(line.keys.token, equals: tokens.first)
    }

    @Test("signs that are sent as they are have names") func signs() throws {
        let line = try SyntaxLine(parsing: "X [operator: = | ~] <* | id> [$]")
        expect(line.arguments.map(\.name), equals: ["operator", "auto_id_id", "new_id"])
        expect(line.arguments[0].arguments.map(\.name), equals: ["equal", "approximately"])
        expect(line.arguments[0].arguments.map(\.token), equals: ["=", "~"])
    }

    @Test(
        "a wrong line is refused at the column where it goes wrong",
        arguments: [
            ("", 1, "names"), ("get key", 1, "names"), ("A B C", 6, "names"),
            ("GET [key", 9, "closed"),
            ("GET key]", 8, "begins"), ("GET <A | >", 10, "missing"), ("GET [A > b]", 8, "closed"),
            ("GET key [field ...]", 20, "repeated"), ("GET start:number", 5, "type"),
            ("GET @1.0.0 key", 5, "begins"), ("GET key ...", 9, "begins"),
        ])
    func mistakes(text: String, column: Int, reason: String) {
        let mistake = #expect(throws: SyntaxMistake.self) { try SyntaxLine(parsing: text) }
        expect(mistake?.column, equals: column)
        expect(mistake?.reason.contains(reason), equals: true, "\(mistake?.reason ?? "")")
    }

    @Test("a row with a wrong line stops the program and names the command and the column")
    func row() async throws {
        let result = try require(
            await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
                _ = SyntaxLineTests.command("NOSUCH key [")
            })
        let text = String(decoding: result.standardErrorContent, as: UTF8.self)
        expect(text.contains("command NOSUCH key [: column 13"))
    }

    @Test("a row must say what is done with its keys") func rowWithoutKeys() async {
        await #expect(processExitsWith: .failure) { _ = SyntaxLineTests.command("GET key") }
    }
}
