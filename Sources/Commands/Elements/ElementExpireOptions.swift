import RESP

/// The arguments of the `HEXPIRE` and `SEXPIRE` families behind the time: `[NX|XX|GT|LT] FIELDS count name …`, in any
/// order.
package struct ElementExpireOptions {
    package private(set) var conditions = ExpireOptions()
    package let elements: ElementList

    package init(parsing request: borrowing Request, of noun: ElementNoun = .field)
        throws(CommandError)
    {
        var elements: ElementList?
        var index = 3
        while index < request.count {
            if noun.isKeyword(request[index]) {
                guard elements == nil else { throw noun.keywordTwice }
                let list = try Self.list(request, at: index, of: noun)
                elements = list
                index = list.indices.upperBound
            } else if conditions.take(request[index]) {
                index += 1
            } else {
                throw .unknownArgument(request[index])
            }
        }
        guard let elements else { throw noun.missingKeyword }
        guard conditions.count <= 1 else {
            throw CommandError("ERR Multiple condition flags specified")
        }
        self.elements = elements
    }

    private static func list(
        _ request: borrowing Request, at index: Int, of noun: ElementNoun
    ) throws(CommandError) -> ElementList {
        guard index + 2 < request.count else {
            throw CommandError(
                "ERR \(noun.keyword) requires at least num\(noun.rawValue)s and one \(noun.rawValue) argument"
            )
        }
        guard let count = request[index + 1].decimalInteger(), 1...Int64(Int32.max) ~= count else {
            let name = noun == .field ? "numFields" : "numMembers"
            throw CommandError("ERR Parameter `\(name)` should be greater than 0")
        }
        guard count <= Int64(request.count - index - 2) else {
            throw CommandError("ERR wrong number of arguments")
        }
        return ElementList(first: index + 2, count: Int(count))
    }
}
