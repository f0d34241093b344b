import RESP

/// The arguments `FIELDS count name …`, or the same with `MEMBERS`.
package struct ElementList {
    /// The index of the first name.
    let first: Int
    package let count: Int

    init(first: Int, count: Int) {
        self.first = first
        self.count = count
    }

    /// Parses a list that begins with argument `index` and is the request's end.
    package init(parsing request: borrowing Request, at index: Int, of noun: ElementNoun = .field)
        throws(CommandError)
    {
        guard noun.isKeyword(request[index]) else {
            throw CommandError(
                "ERR Mandatory argument \(noun.keyword) is missing or not at the right position")
        }
        guard let count = request[index + 1].decimalInteger(), count > 0 else {
            throw CommandError("ERR Number of \(noun.rawValue)s must be a positive integer")
        }
        guard count == Int64(request.count - index - 2) else {
            throw CommandError(
                "ERR The `num\(noun.rawValue)s` parameter must match the number of arguments")
        }
        self.init(first: index + 2, count: Int(count))
    }

    package var indices: Range<Int> { first..<first + count }
}
