import Commands
import Primitives
import RESP
import ShardState

/// A multi-key command as one request for each slot.
package struct SlotScatter {
    /// The requests, as a pipeline.
    package private(set) var requests: [UInt8] = []
    package private(set) var locations: [KeyLocation] = []
    /// The position in the command of each key of the pipeline.
    package private(set) var order: [Int] = []

    /// `keys` are the positions of the keys in `request`; each begins `wordCount` words that belong together.
    package init(_ request: borrowing Request, keys: [Int], wordCount: Int) {
        order.reserveCapacity(keys.count)
        locations.reserveCapacity(keys.count)
        requests.reserveCapacity(request.bytes.count + 20 * keys.count)
        // Until its request is written, a key has its slot in the upper bits.
        for number in keys.indices {
            order.append(Int(SlotID(key: request[keys[number]]).rawValue) << 32 | number)
        }
        order.sort()
        var start = 0
        while start < order.count {
            let slot = order[start] >> 32
            var end = start + 1
            while end < order.count, order[end] >> 32 == slot { end += 1 }
            locations.append(KeyLocation(sharded: SlotID(UInt16(slot))))
            requests.append(header: "*", Int64(1 + (end - start) * wordCount))
            requests.append(bulk: request[0])
            for place in start..<end {
                order[place] &= 0xFFFF_FFFF
                for offset in 0..<wordCount {
                    requests.append(bulk: request[keys[order[place]] + offset])
                }
            }
            start = end
        }
    }
}
