import Commands
import Keyspace
import RESP
import Sessions

/// One page of `SCAN` over all shards of database 0.
///
/// The shards' tables have the same hash order, and a page covers the same range of hashes in each. The cursor is that of a single
/// table, so it stays valid whichever shards have the keys later.
enum SpreadScan {
    /// Smaller pages would cost more in subrequests than in keys.
    private static let keysPerShard = 16

    /// The `COUNT` for each shard, by its number of keys. All get about equally far, so that few keys are read twice.
    static func counts(for requested: Int, sizes: [Int]) -> [Int] {
        let (page, total) = (max(requested, keysPerShard * sizes.count), sizes.reduce(0, +))
        guard page < total else { return sizes.map { _ in max(page, total + 1) } }
        let largest = sizes.max()
        return sizes.map { size in
            let share = Double(page) * Double(size) / Double(total)
            // The margin keeps a small shard from ending the page early by chance.
            return Int(size == largest ? share : share + 2 * share.squareRoot() + 4)
        }
    }

    /// Ends the page at the least of the shards' cursors. Keys beyond it are left to the next page.
    static func merge(
        _ replies: SubrequestReplies, hashSecret: UInt64, into writer: inout ReplyWriter
    ) {
        let output = replies.output
        var (cursors, keys, offset): ([UInt64], [[UInt8]], Int) = ([], [], 0)
        while offset < output.count {
            guard case .array(let page)? = try? ReplyDecoder.decode(output.span, at: &offset),
                case .bulk(let digits)? = page.first, case .array(let found)? = page.last,
                let cursor = UInt64(String(decoding: digits, as: UTF8.self))
            else { preconditionFailure("the reply before \(offset) is not a page of SCAN") }
            if cursor > 0 { cursors.append(cursor) }
            for case .bulk(let key) in found { keys.append(key) }
        }
        let next = cursors.min()
        if let next {
            // An empty table hashes like the shards' tables. A cursor has the top 48 bits of a hash.
            let table = Keyspace(hashSecret: hashSecret, isWhole: true)
            keys.removeAll { table.locate($0.span, now: 0).hash >> 16 >= next }
        }
        writer.array(2)
        writer.bulk(String(next ?? 0))
        ScanRequest.answer(keys: keys, into: &writer)
    }
}
