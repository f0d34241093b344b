/// All commands of the program, as the DataCommands target supplies them.
///
/// The linker injects the catalog. No library target imports DataCommands, so an edit of a command's body recompiles none of
/// them. A program or test target that lacks that dependency fails to link, with `martlet_command_catalog` undefined.
package struct CommandCatalog: Sendable {
    package static let linked = linkedCommandCatalog()

    /// The commands that clients may send, in the order of `COMMAND`.
    package let rows: [Command]
    /// The internal requests that implement sharded streams.
    package let partitionRows: [Command]
    /// The Redis modules whose commands are built in.
    package let modules: [(name: String, version: Int)]

    package init(
        rows: [Command], partitionRows: [Command], modules: [(name: String, version: Int)]
    ) {
        (self.rows, self.partitionRows, self.modules) = (rows, partitionRows, modules)
    }
}

/// Defined in `DataCommands/Catalog.swift`. The compiler doesn't compare the two signatures.
@_silgen_name("martlet_command_catalog")
private func linkedCommandCatalog() -> CommandCatalog
