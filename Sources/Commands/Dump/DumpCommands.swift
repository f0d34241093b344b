enum DumpCommands {
    static let rows: [Command] = []
}
