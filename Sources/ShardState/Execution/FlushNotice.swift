import Commands
import Primitives

/// The log line about a flush, with the option of `martlet recover` that goes back to before it.
package struct FlushNotice: Sendable {
    package let action: String
    package let point: String
    package let wallMilliseconds: Int64
    /// Unknown for a script of an unrestricted user that was forwarded.
    package var user: UserName?
    package var address: String?

    /// A client's request, on the node that it is connected to.
    package init(_ command: SessionCommand, in database: DatabaseID, now: Moment) {
        action = command == .flushall ? "FLUSHALL" : "FLUSHDB of \(database.prose)"
        let scope = command == .flushall ? "" : database.number.map { "/db\($0)" } ?? "/sharded"
        point = timestampText(now.wallMilliseconds) + scope
        wallMilliseconds = now.wallMilliseconds
    }

    /// A script's call, on the shard's leader.
    package init(scriptIn database: DatabaseID, index: UInt64, stamp: Int64, user: UserName?) {
        action = "FLUSHDB of \(database.prose) in a script"
        point = "\(timestampText(stamp))/entry\(index)"
        wallMilliseconds = stamp
        self.user = user
    }

    package var text: String {
        // Quoted, so that a name can't forge log lines.
        let who = user.map { "user \($0.description.debugDescription)" } ?? "an unrestricted user"
        return "\(action) requested by \(who)\(address.map { " from \($0)" } ?? ""); "
            + "recovery point: --before-flush \(point)"
    }
}
