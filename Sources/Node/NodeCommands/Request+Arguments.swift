import Commands
import RESP

extension Request {
    func text(_ index: Int) -> String { String(decoding: copy(index), as: UTF8.self) }

    func integer(_ index: Int) -> Int64? {
        guard 1...20 ~= self[index].count, self[index][0] != UInt8(ascii: "+") else { return nil }
        return Int64(text(index))
    }

    /// A timeout in milliseconds.
    func timeout(_ index: Int) throws(CommandError) -> Int64 {
        guard let milliseconds = integer(index) else {
            throw CommandError("ERR timeout is not an integer or out of range")
        }
        guard milliseconds >= 0 else { throw CommandError("ERR timeout is negative") }
        return milliseconds
    }
}
