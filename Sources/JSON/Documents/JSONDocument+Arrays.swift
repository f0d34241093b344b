/// Operations on one array. Negative indexes count from its end.
extension JSONDocument {
    /// Elements to insert, prepared once for any number of arrays.
    package struct Insertion {
        fileprivate let count: Int
        fileprivate let depth: Int
        fileprivate let alone: [UInt8]
        fileprivate let beforeComma: [UInt8]
        fileprivate let afterComma: [UInt8]

        package init(_ values: [JSONValue]) {
            var text: [UInt8] = []
            for value in values {
                text.append(ASCII.comma)
                text += value.text
            }
            (count, depth) = (values.count, values.reduce(0) { max($0, $1.depth) })
            (alone, afterComma) = (Array(text.dropFirst()), text)
            beforeComma = alone + [ASCII.comma]
        }
    }

    /// Inserts before `index`, or at the end if it is `nil`, and returns the new length.
    package mutating func insert(
        _ insertion: Insertion, into array: JSONNode, at index: Int?, _ splices: inout JSONSplices
    ) throws(JSONError) -> Int {
        guard array.depth + 1 + insertion.depth <= JSONLimits.depth else { throw .tooDeep }
        let count = try childCount(of: array)
        let position = index.map { $0 < 0 ? count + $0 : $0 } ?? count
        guard 0...count ~= position else { throw JSONError("index out of bounds") }
        if position > 0 {
            let next = position < count ? try element(position, of: array) : nil
            let end = if let next { next.start } else { try range(of: array).upperBound }
            let offset = end - 1
            splices.replace(offset..<offset, with: insertion.afterComma)
        } else {
            let offset = array.start + 1
            splices.replace(
                offset..<offset, with: count > 0 ? insertion.beforeComma : insertion.alone)
        }
        return count + insertion.count
    }

    /// Removes the element nearest to `index`, and returns its range; `nil` if the array is empty.
    package mutating func pop(from array: JSONNode, at index: Int, _ splices: inout JSONSplices)
        throws(JSONError) -> Range<Int>?
    {
        let count = try childCount(of: array)
        let position = max(0, min(index < 0 ? count + index : index, count - 1))
        guard let element = try element(position, of: array) else { return nil }
        let range = try range(of: element)
        splices.replace(withComma(range), with: [])
        return range
    }

    /// Keeps the elements from `start` through `stop`, and returns the new length.
    package mutating func trim(
        _ array: JSONNode, from start: Int, through stop: Int, _ splices: inout JSONSplices
    ) throws(JSONError) -> Int {
        let count = try childCount(of: array)
        guard count > 0 else { return 0 }
        let first = max(0, start < 0 ? count + start : start)
        let last = max(0, min(stop < 0 ? count + stop : stop, count - 1))
        let (open, close) = (array.start + 1, try range(of: array).upperBound - 1)
        guard first <= last, let firstKept = try element(first, of: array),
            let lastKept = try element(last, of: array)
        else {
            splices.replace(open..<close, with: [])
            return 0
        }
        if first > 0 { splices.replace(open..<firstKept.start, with: []) }
        if last < count - 1 {
            splices.replace(try range(of: lastKept).upperBound..<close, with: [])
        }
        return last - first + 1
    }

    /// Searches from `start` up to but excluding `stop`. A `stop` of 0 is the end of the array.
    package mutating func firstIndex(
        of value: JSONValue, in array: JSONNode, from start: Int, to stop: Int
    ) throws(JSONError) -> Int? {
        let count = start < 0 || stop < 0 ? try childCount(of: array) : Int.max
        let end = stop > 0 ? stop : count + stop
        var index = max(0, start < 0 ? count + start : start)
        var next = try element(index, of: array)
        let text = text
        while index < end, let element = next {
            let candidate = text.extracting(try range(of: element))
            if try ValueComparison.byType.areEqual(candidate, value.text.span, meter: &meter) {
                return index
            }
            index += 1
            next = try sibling(after: element)
        }
        return nil
    }
}
