import Commands
import Keyspace
import RESP

extension BlockedClientQueue {
    /// Visits about `limit` of the requests that are blocked in database 0, evenly spaced, with their rows of the command table.
    func forEachSample(limit: Int, _ visit: (borrowing Request, _ row: Int) -> Void) {
        let numbers = numbers
        for position in stride(from: 0, to: numbers.count, by: 1 + numbers.count / limit) {
            guard let client = self[numbers[position]], client.database == KeySampler.database
            else { continue }
            let bytes = client.request
            var frame = RequestFrame()
            guard
                case .complete? = try? RequestParser(limits: .unlimited).parse(
                    bytes.span, into: &frame)
            else { continue }
            let request = Request(bytes: bytes.span, frame: frame)
            if let row = CommandTable.standard.row(of: request) { visit(request, row) }
        }
    }
}
