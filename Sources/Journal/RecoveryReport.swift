package import Primitives

/// What recovery found.
package struct RecoveryReport: Equatable, Sendable {
    /// An interrupted write at the end of the WAL.
    package struct Cut: Equatable, Sendable {
        package let file: WALFile
        /// Where the WAL ends now.
        package let offset: Int
        /// What the first bad thing was, and where.
        package let what: String
        package let corruptionOffset: Int
    }

    package struct QuarantinedGroup: Equatable, Sendable {
        package let group: GroupID
        package let quarantine: Quarantine
    }

    package internal(set) var segmentCount = 0
    package internal(set) var batchCount = 0
    package internal(set) var recordCount = 0
    package internal(set) var entryCount = 0
    package internal(set) var groupCount = 0
    package internal(set) var cut: Cut?
    /// Files that hold nothing that counts; they are reused or removed.
    package internal(set) var discarded: [WALFile] = []
    /// What was known to be on disk and can't be read any more.
    package internal(set) var corruptions: [Quarantine] = []
    /// The groups that can't be trusted, by group.
    package internal(set) var quarantined: [QuarantinedGroup] = []
    /// See ``WriteAheadLog/mayHaveLostGroups``.
    package internal(set) var mayHaveLostGroups = false

    /// The report for the log, a sentence each.
    package var lines: [String] {
        var lines = [
            "WAL: \(segmentCount) segments, \(batchCount) batches, \(recordCount) records, "
                + "\(groupCount) Raft groups with \(entryCount) entries"
        ]
        if let cut {
            lines.append(
                "WAL: a torn write was truncated from \(cut.file) at offset \(cut.offset): \(cut.what) at "
                    + "offset \(cut.corruptionOffset)")
        }
        if !discarded.isEmpty {
            lines.append(
                "WAL: reusing or removing files that recovery does not need: "
                    + discarded.map(\.name).joined(separator: ", "))
        }
        return lines
    }

    /// What is corrupt, and which groups that concerns, a sentence each; empty on a sound disk. Groups that
    /// were given up before are not named here.
    package var corruptionLines: [String] {
        var lines = corruptions.map { corruption in
            let groups = quarantined.filter { $0.quarantine == corruption }.map(\.group)
            return "WAL: corruption in \(corruption); "
                + (groups.isEmpty
                    ? "no Raft group is affected"
                    : "quarantined: \(Self.list(groups))")
        }
        if mayHaveLostGroups {
            lines.append("WAL: entire Raft groups may have been lost")
        }
        return lines
    }

    private static func list(_ groups: [GroupID]) -> String {
        groups.map { "group \($0)" }.joined(separator: ", ")
    }
}
