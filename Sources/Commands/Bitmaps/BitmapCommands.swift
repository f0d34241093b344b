enum BitmapCommands {
    static let rows: [Command] = []
}
