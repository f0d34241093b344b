import Commands
import Primitives
import RESP

/// The options of `SORT` and `SORT_RO`.
struct SortOptions {
    /// A pattern after `BY` or `GET`: the value that it gives for an element.
    enum Pattern {
        /// `#`: the element itself.
        case element
        /// A pattern without a star gives no value.
        case nothing
        /// A string, or a field of a hash. The pattern is the argument at `index`.
        case lookup(index: Int, SortPattern)
    }

    var sorts = true
    var isByBytes = false
    var isDescending = false
    var weight = Pattern.element
    /// Empty without `GET`.
    private(set) var outputs: [Pattern] = []
    private var offset = 0
    var count = Int.max

    init(parsing request: borrowing Request, stores: Bool, in database: DatabaseID)
        throws(CommandError)
    {
        let slot = database.isSharded ? SlotID(key: request[1]) : nil
        var index = DestinationOption.sort.firstOption
        while index < request.count {
            let word = request[index]
            index += 1
            let rest = request.count - index
            if word.equalsIgnoringCase("asc") {
                isDescending = false
            } else if word.equalsIgnoringCase("desc") {
                isDescending = true
            } else if word.equalsIgnoringCase("alpha") {
                isByBytes = true
            } else if rest >= 2, word.equalsIgnoringCase("limit") {
                offset = max(0, Int(try request[index].integerArgument()))
                count = Int(try request[index + 1].integerArgument())
                if count < 0 { count = .max }
                index += 2
            } else if rest >= 1, word.equalsIgnoringCase("by") {
                weight = try Self.pattern(request, at: index, of: "BY", within: slot)
                switch weight {
                case .element, .nothing: sorts = false
                case .lookup: break
                }
                index += 1
            } else if rest >= 1, word.equalsIgnoringCase("get") {
                outputs.append(try Self.pattern(request, at: index, of: "GET", within: slot))
                index += 1
            } else {
                guard stores, rest >= 1, word.equalsIgnoringCase("store") else { throw .syntax }
                index += 1
            }
        }
    }

    /// The ranks that `LIMIT` chooses among so many elements.
    func window(among total: Int) -> Range<Int> {
        End.first.take(count, of: min(offset, total)..<total)
    }

    /// - Throws: When there is a `slot`, and an element could make the pattern name a key outside it.
    private static func pattern(
        _ request: borrowing Request, at index: Int, of option: String, within slot: SlotID?
    ) throws(CommandError) -> Pattern {
        let text = request[index]
        guard let pattern = SortPattern(text) else {
            return text.equalsIgnoringCase("#") ? .element : .nothing
        }
        if let slot {
            let prefix = text.extracting(first: pattern.star)
            guard SlotID.hashTag(of: prefix).count < pattern.star, SlotID(key: prefix) == slot
            else {
                throw CommandError("ERR \(option) option of SORT denied in Cluster mode.")
            }
        }
        return .lookup(index: index, pattern)
    }
}
