/// A cell of a grid that divides the map into 2^depth columns and as many rows.
///
/// A member's score is the ``code`` of its cell in the finest grid. So the members of any cell have one range of scores.
struct GeoCell: Equatable {
    static let finestDepth = 26

    private let column: UInt32
    private let row: UInt32
    private let depth: Int

    init(column: UInt32, row: UInt32, depth: Int) {
        self.column = column
        self.row = row
        self.depth = depth
    }

    /// A point on the map's eastern or northern edge gets a cell just outside the grid, as in Redis.
    init(
        of point: GeoPoint, depth: Int = finestDepth, latitudeLimit: Double = GeoPoint.latitudeLimit
    ) {
        column = Self.strip(of: point.longitude, limit: 180, depth: depth)
        row = Self.strip(of: point.latitude, limit: latitudeLimit, depth: depth)
        self.depth = depth
    }

    /// Any score has a cell, even one that `ZADD` has set.
    init(score: Double) {
        let code: UInt64 =
            score < 0
            ? UInt64(bitPattern: Int64(max(score, -0x1p63))) : score < 0x1p64 ? UInt64(score) : 0
        column = Self.evenBits(of: code >> 1)
        row = Self.evenBits(of: code)
        depth = Self.finestDepth
    }

    /// The bits of the column and of the row, in turns.
    var code: UInt64 { Self.spread(column) << 1 | Self.spread(row) }

    var scores: Range<Double> {
        let shift = 2 * (Self.finestDepth - depth)
        return Double(code << shift)..<Double((code + 1) << shift)
    }

    var west: Double { degrees(column, limit: 180) }
    var east: Double { degrees(column &+ 1, limit: 180) }
    var south: Double { degrees(row, limit: GeoPoint.latitudeLimit) }
    var north: Double { degrees(row &+ 1, limit: GeoPoint.latitudeLimit) }

    var center: GeoPoint {
        GeoPoint(
            longitude: min((west + east) / 2, 180),
            latitude: min((south + north) / 2, GeoPoint.latitudeLimit))
    }

    /// The column or row of a coordinate between `-limit` and `limit`.
    static func strip(of degrees: Double, limit: Double, depth: Int) -> UInt32 {
        UInt32((degrees + limit) / (2 * limit) * Double(1 << depth))
    }

    /// The coordinate at which a column or row begins.
    static func edge(of strip: UInt32, limit: Double, depth: Int) -> Double {
        Double(strip) / Double(1 << depth) * (2 * limit) - limit
    }

    private func degrees(_ line: UInt32, limit: Double) -> Double {
        Self.edge(of: line, limit: limit, depth: depth)
    }

    /// Moves bit n to bit 2n.
    private static func spread(_ number: UInt32) -> UInt64 {
        var bits = UInt64(number)
        bits = (bits | bits << 16) & 0x0000_FFFF_0000_FFFF
        bits = (bits | bits << 8) & 0x00FF_00FF_00FF_00FF
        bits = (bits | bits << 4) & 0x0F0F_0F0F_0F0F_0F0F
        bits = (bits | bits << 2) & 0x3333_3333_3333_3333
        return (bits | bits << 1) & 0x5555_5555_5555_5555
    }

    private static func evenBits(of code: UInt64) -> UInt32 {
        var bits = code & 0x5555_5555_5555_5555
        bits = (bits | bits >> 1) & 0x3333_3333_3333_3333
        bits = (bits | bits >> 2) & 0x0F0F_0F0F_0F0F_0F0F
        bits = (bits | bits >> 4) & 0x00FF_00FF_00FF_00FF
        bits = (bits | bits >> 8) & 0x0000_FFFF_0000_FFFF
        return UInt32(truncatingIfNeeded: bits | bits >> 16)
    }
}
