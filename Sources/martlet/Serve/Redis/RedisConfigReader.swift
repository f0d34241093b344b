import Glibc
import Primitives
import RESP
import Settings

/// Splits `redis.conf`, its included files and `redis-server` flags into directives.
struct RedisConfigReader {
    private static let includeLimit = 100

    private(set) var directives: [RedisDirective] = []
    private(set) var problems: [SettingProblem] = []
    private(set) var warnings: [String] = []
    private var includeCount = 0

    /// Whether the first line that isn't a comment has the form `name value`, which TOML doesn't allow.
    static func recognizes(_ bytes: [UInt8]) -> Bool {
        guard let line = lines(of: bytes).first else { return false }
        return String(decoding: line.bytes, as: UTF8.self).prefixMatch(
            of: /["']?[\w-]+["']?\s+(?![\s=]|\.\s*[\w-]+\s*=)/) != nil
    }

    mutating func read(_ bytes: [UInt8], from path: String) {
        for (number, line) in Self.lines(of: bytes) {
            guard let words = split(line, at: "\(path):\(number)"),
                let name = words.first?.lowercased()
            else { continue }
            // A stray word may be a password that has slipped to the next line.
            let isShown =
                RedisDirectiveKind(name) != nil
                || words.count > 1 && name.wholeMatch(of: /[a-z._-]+/) != nil
            add(
                name, Array(words.dropFirst()),
                at: "\(path):\(number)" + (isShown ? ": \(name)" : ""))
        }
    }

    /// The first word is `name`, `name=value` or, as compose files often have it, `name value`.
    mutating func read(flag words: [String]) {
        guard let first = words.first else { return }
        let name = first.prefix { $0 != "=" && $0 != " " }
        let rest = first.dropFirst(name.count)
        guard
            let values = rest.first == "="
                ? [String(rest.dropFirst())] : split(Array(rest.utf8), at: "--\(name)")
        else { return }
        add(name.lowercased(), values + words.dropFirst(), at: "--\(name)")
    }

    /// Reads the lines of an ACL file, in which quotes have no meaning.
    static func users(in path: String, for directive: RedisDirective) throws(SettingsError)
        -> [RedisDirective]
    {
        try lines(of: contents(of: path, for: directive)).map { line throws(SettingsError) in
            let words = (String(validating: line.bytes, as: UTF8.self) ?? "").split {
                " \t".contains($0)
            }
            let user = RedisDirective(
                name: "user", arguments: words.dropFirst().map(String.init),
                location: "\(path):\(line.number)")
            guard words.first?.lowercased() == "user" else {
                throw user.error(found: "another line", expected: "user NAME RULES, in UTF-8")
            }
            return user
        }
    }

    private mutating func add(_ name: String, _ arguments: [String], at location: String) {
        let directive = RedisDirective(name: name, arguments: arguments, location: location)
        guard name == "include" else { return directives.append(directive) }
        do throws(SettingsError) {
            includeCount += 1
            guard includeCount <= Self.includeLimit else {
                throw directive.error(
                    found: "more than \(Self.includeLimit) included files",
                    expected: "no file to include itself")
            }
            let directory = directives.last { $0.name == "dir" }?.text
            let paths = try Self.paths(of: directive, in: directory)
            if paths.isEmpty {
                warnings.append("\(location): no file matches \(directive.text.debugDescription)")
            }
            for path in paths {
                read(try Self.contents(of: path, for: directive), from: path)
            }
        } catch {
            problems += error.problems.filter { !problems.contains($0) }
        }
    }

    /// The files of an `include`, in alphabetical order. A pattern may match none.
    private static func paths(of directive: RedisDirective, in directory: String?)
        throws(SettingsError) -> [String]
    {
        let path = try directive.value()
        guard path.contains(where: { "*?[".contains($0) }) else {
            return [resolve(path, in: directory)]
        }
        let literal = directory?.map { "*?[\\".contains($0) ? "\\\($0)" : "\($0)" }.joined()
        var matches = unsafe glob_t()
        defer { unsafe globfree(&matches) }
        // Skipping an unreadable directory could drop a password.
        let status = unsafe glob(
            resolve(path, in: literal), 0, { _, code in code == ENOENT || code == ENOTDIR ? 0 : 1 },
            &matches)
        guard status == 0 || status == GLOB_NOMATCH else {
            throw directive.error(
                found: "\(path.debugDescription), whose directory can't be read",
                expected: "a readable directory")
        }
        var paths: [String] = []
        for index in 0..<Int(unsafe matches.gl_pathc) {
            if let match = unsafe matches.gl_pathv[index] {
                paths.append(unsafe String(cString: match))
            }
        }
        return paths
    }

    /// Redis makes `dir` its working directory.
    static func resolve(_ path: String, in directory: String?) -> String {
        guard let directory, !path.hasPrefix("/") else { return path }
        return directory + "/" + path
    }

    private static func contents(of path: String, for directive: RedisDirective)
        throws(SettingsError) -> [UInt8]
    {
        do throws(FileFailure) {
            return try SettingsFiles.bytes(of: path)
        } catch {
            throw directive.error(
                found: "\(path.debugDescription), which can't be read (\(error.reason))",
                expected: "the path of a file")
        }
    }

    private mutating func split(_ line: [UInt8], at location: String) -> [String]? {
        guard let words = try? InlineCommand.split(line.span) else {
            problems.append(
                SettingProblem(
                    location: location, found: "unbalanced quotes",
                    expected: "a closing quote at the end of the value"))
            return nil
        }
        let texts = words.compactMap { String(validating: $0, as: UTF8.self) }
        if texts.count == words.count { return texts }
        problems.append(
            SettingProblem(location: location, found: "another encoding", expected: "UTF-8"))
        return nil
    }

    /// The numbered lines, without indentation, comments and blank lines.
    private static func lines(of file: [UInt8]) -> [(number: Int, bytes: [UInt8])] {
        let (feed, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))
        let bytes = file.dropFirst(ByteOrderMark.byteCount(in: file.span))
        let lines = bytes.split(
            separator: bytes.contains(feed) ? feed : carriageReturn,
            omittingEmptySubsequences: false)
        return lines.enumerated().compactMap { index, line in
            var text = line.drop { " \t\r".utf8.contains($0) }
            while text.last == carriageReturn { text.removeLast() }
            return text.isEmpty || text.first == UInt8(ascii: "#") ? nil : (index + 1, Array(text))
        }
    }
}
