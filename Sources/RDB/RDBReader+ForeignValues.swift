import Commands

/// Skips the values that Martlet can't store, so that an import continues after them. Types from 33 on, and Valkey's 23, have the layouts that RedisShake reads.
extension RDBReader {
    /// Skips a value of such a type and describes it; `nil`, with nothing read, for other types.
    mutating func skipForeignValue(type: UInt8, isValkeys: Bool) throws(CommandError) -> String? {
        switch (type, isValkeys) {
        case (7, _):
            var ahead = self
            let id = try? ahead.length()
            if id == RDBDocument.moduleID { return nil }
            let name = try moduleName()
            try skipModuleValue()
            if let id, id >> 10 == RDBDocument.moduleID >> 10 {
                return "a JSON document in encoding \(id & 1023) of \(name)"
            }
            return "a value of the module type \(name)"
        case (23, true):
            for _ in 0..<(try count()) {
                // A path, and its fields with their values.
                _ = try string()
                for _ in 0..<2 * (try count()) { _ = try string() }
            }
            return "a path hash"
        case (28, false):
            try skipArray()
            return "an array"
        case (33, false):
            // The length as a string, and a Roaring bitmap.
            _ = (try length(), try string())
            return "a compressed bitmap"
        case (36, false):
            _ = try length()
            return "a GCRA rate limit"
        default: return nil
        }
    }

    /// Nine letters of 6 bits, and a version of 10.
    mutating func moduleName() throws(CommandError) -> String {
        let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
        let id = try length()
        return String((0..<9).map { letters[Int(id >> (58 - 6 * UInt64($0)) & 63)] })
    }

    /// Each part says what it is, so no module is needed to find the end.
    mutating func skipModuleValue() throws(CommandError) {
        while true {
            switch try length(in: 0...5) {
            case 0: return
            case 1, 2: _ = try length()
            case 3: _ = try skip(4)
            case 4: _ = try skip(8)
            default: _ = try string()
            }
        }
    }

    /// The count, perhaps where to insert, and for each element its index, a tag, and a number or a string.
    private mutating func skipArray() throws(CommandError) {
        let count = try count()
        if try length(in: 0...1) == 1 { _ = try length() }
        for _ in 0..<count {
            _ = try length()
            if 1...2 ~= (try length(in: 0...3)) { _ = try skip(8) } else { _ = try string() }
        }
    }
}
