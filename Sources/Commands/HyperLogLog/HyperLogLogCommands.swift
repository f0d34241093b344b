enum HyperLogLogCommands {
    static let rows: [Command] = []
}
