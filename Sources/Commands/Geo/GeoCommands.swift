enum GeoCommands {
    static let rows: [Command] = []
}
