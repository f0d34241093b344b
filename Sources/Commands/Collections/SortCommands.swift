enum SortCommands {
    static let rows: [Command] = []
}
