import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// Asks for the reply shapes of `FT.*` that a client's library can read. Both of these libraries speak RESP3 by default.
enum IndexRequests {
    /// The request to send instead; `nil` if it stays as it is.
    static func adapted(
        _ request: borrowing Request, _ row: Int, of session: SessionIndex,
        _ services: borrowing LoopServices
    ) -> [UInt8]? {
        let (command, client) = (
            services.executor.table.commands[row], services.connections[session].client
        )
        let isInfo = command.name == "ft.info" && request.count == 2
        guard isInfo || command.name == "ft.search" else { return nil }
        let option: String
        if ClientLibrary(client) == .glide {
            // It follows Valkey's search module, which has no other shapes for RESP3.
            option = "RESP2"
        } else if isInfo, let name = client?.libraryName,
            name.indices.contains(where: { name[$0...].starts(with: "langchain-redis".utf8) })
        {
            // Version 0.2 reads the definition as an array, and the rest through redis-py, which needs a map.
            option = "FLAT"
        } else {
            return nil
        }
        var words = (0..<request.count).map { request.copy($0) }
        words.insert(Array(option.utf8), at: isInfo ? 2 : 3)
        var bytes: [UInt8] = []
        bytes.append(request: words)
        return bytes
    }
}
