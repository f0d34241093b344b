import Commands
import Keyspace
import Primitives

/// The log line about a flush, with the option of `martlet recover` that goes back to before it.
struct FlushNotice: Sendable {
    private let action: String
    private let option: String
    /// Unknown for a script of an unrestricted user that was forwarded.
    var user: UserName?
    var address: String?

    /// A client's request, on the node that it is connected to.
    init(_ command: SessionCommand, in database: DatabaseID, now: Moment) {
        action = command == .flushall ? "FLUSHALL" : "FLUSHDB of \(database.prose)"
        option = "--before-flush \(timestampText(now.wallMilliseconds))"
    }

    /// A script's call, on the shard's leader.
    init(scriptIn database: DatabaseID, stamp: Int64, user: UserName?) {
        action = "FLUSHDB of \(database.prose) in a script"
        option = "--to \(timestampText(stamp - 1))"
        self.user = user
    }

    var text: String {
        // Quoted, so that a name can't forge log lines.
        let who = user.map { "user \($0.description.debugDescription)" } ?? "an unrestricted user"
        return "\(action) requested by \(who)\(address.map { " from \($0)" } ?? ""); "
            + "recovery point: \(option)"
    }
}
