/// The cells that a search reads: the product of up to three columns and up to three rows of one grid.
///
/// The grid and the order of the cells decide the order of an unsorted reply, and which members `ANY` finds and
/// stores. So the thresholds are those of Redis, and a change needs a new feature version.
struct GeoCover {
    /// Half the width of the map, in meters.
    private static let halfEquator = 20037726.37

    private let columns: Axis
    private let rows: Axis
    private let depth: Int

    /// The distances are in meters from `center`: to the area's sides, and to its farthest point.
    init(around center: GeoPoint, east: Double, north: Double, farthest: Double) {
        let latitude = center.latitude.magnitude
        let finest = Self.finestDepth(for: farthest, latitude: latitude)
        var columns = Axis(limit: 180, center: center.longitude)
        var rows = Axis(limit: GeoPoint.latitudeLimit, center: center.latitude)
        // The area reaches less than 46° then, so the cosine's angle is in range.
        if finest > 1 {
            rows.reach = north / GeoPoint.earthRadius / GeoPoint.radiansPerDegree
            let scale = Trigonometry.cosine((latitude + rows.reach) * GeoPoint.radiansPerDegree)
            columns.reach = east / GeoPoint.earthRadius / scale / GeoPoint.radiansPerDegree
        }
        depth = max(1, min(columns.depth(upTo: finest), rows.depth(upTo: finest)))
        self.columns = columns
        self.rows = rows
    }

    /// The center's cell, the rest of its column, the rest of its row, and then the corners.
    var cells: [GeoCell] {
        let (columns, rows) = (columns.strips(at: depth), rows.strips(at: depth))
        var cells: [GeoCell] = []
        cells.reserveCapacity(9)
        func add(_ column: UInt32?, _ row: UInt32?) {
            if let column, let row { cells.append(GeoCell(column: column, row: row, depth: depth)) }
        }
        for row in rows.indices { add(columns[0], rows[row]) }
        for row in rows.indices {
            add(columns[1], rows[row])
            add(columns[2], rows[row])
        }
        return cells
    }

    /// ⌈log₂(halfEquator / meters)⌉, taken exactly from the exponents, less a margin that grows towards the poles.
    private static func finestDepth(for meters: Double, latitude: Double) -> Int {
        guard meters < halfEquator else { return 1 }
        guard meters > 0 else { return GeoCell.finestDepth }
        let carry = meters.significand < halfEquator.significand ? 1 : 0
        let margin = latitude > 80 ? 3 : latitude > 66 ? 2 : 1
        let depth = halfEquator.exponent - meters.exponent + carry - margin
        return min(max(depth, 1), GeoCell.finestDepth)
    }
}

/// An interval of longitudes or latitudes, on a ring from `-limit` to `limit` degrees that has 2^depth strips.
private struct Axis {
    let limit: Double
    let center: Double
    var reach = Double.infinity

    /// `finest` if three of its strips contain the interval, and otherwise the next coarser depth.
    func depth(upTo finest: Int) -> Int {
        let (_, above, below) = neighborhood(at: finest)
        let overflows =
            edge(below, finest) > center - reach || edge(above + 1, finest) < center + reach
        return overflows ? finest - 1 : finest
    }

    /// The center's strip, and those above and below it if the interval touches them.
    func strips(at depth: Int) -> InlineArray<3, UInt32?> {
        let (own, above, below) = neighborhood(at: depth)
        if above == below { return [own, above, nil] }
        return [
            own, edge(own + 1, depth) > center + reach ? nil : above,
            edge(own, depth) < center - reach ? nil : below,
        ]
    }

    private func neighborhood(at depth: Int) -> (own: UInt32, above: UInt32, below: UInt32) {
        let own = GeoCell.strip(of: center, limit: limit, depth: depth)
        let mask: UInt32 = 1 << depth - 1
        return (own, (own + 1) & mask, (own &- 1) & mask)
    }

    private func edge(_ strip: UInt32, _ depth: Int) -> Double {
        GeoCell.edge(of: strip, limit: limit, depth: depth)
    }
}
