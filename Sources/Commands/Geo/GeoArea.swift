/// The circle or box in which a search looks for members.
struct GeoArea {
    /// In meters, from the center.
    enum Shape {
        case circle(radius: Double)
        case box(halfWidth: Double, halfHeight: Double)
    }

    /// Half the width of the map, in meters.
    private static let halfEquator = 20037726.37
    /// A cell and its neighbors, in the order in which Redis answers their members when it doesn't sort them.
    private static let moves: [(east: Int, north: Int)] = [
        (0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1),
    ]

    private let shape: Shape
    private let center: GeoPoint
    private let centerScale: Double

    init(_ shape: Shape, around center: GeoPoint) {
        self.shape = shape
        self.center = center
        centerScale = center.scale
    }

    /// The distance from the center; `nil` for a point outside.
    func distance(of point: GeoPoint) -> Double? {
        let north = center.latitudeDistance(to: point)
        switch shape {
        case .circle(let radius):
            // A quick test first; the extra meter is more than any error of rounding.
            guard north <= radius + 1 else { return nil }
            let distance = center.distance(to: point, scales: centerScale * point.scale)
            return distance <= radius ? distance : nil
        case .box(let halfWidth, let halfHeight):
            guard north <= halfHeight else { return nil }
            let scale = point.scale
            let middle = GeoPoint(longitude: center.longitude, latitude: point.latitude)
            guard middle.distance(to: point, scales: scale * scale) <= halfWidth else { return nil }
            return center.distance(to: point, scales: centerScale * scale)
        }
    }

    /// Up to nine cells to search. They are those that Redis searches, so that `ANY` finds the same members.
    var cells: [GeoCell] {
        var depth = estimatedDepth
        var home = GeoCell(of: center, depth: depth)
        var moves = Self.moves
        if depth > 1 {
            let (west, east, south, north) = bounds
            let (low, high) = (home.moved(east: -1, north: -1), home.moved(east: 1, north: 1))
            if low.west > west || low.south > south || high.east < east || high.north < north {
                depth -= 1
                home = GeoCell(of: center, depth: depth)
            }
            let columns = (home.west < west ? 0 : -1)...(home.east > east ? 0 : 1)
            let rows = (home.south < south ? 0 : -1)...(home.north > north ? 0 : 1)
            if depth > 1 { moves.removeAll { !(columns ~= $0.east && rows ~= $0.north) } }
        }
        var cells: [GeoCell] = []
        cells.reserveCapacity(moves.count)
        for move in moves {
            let cell = home.moved(east: move.east, north: move.north)
            if !cells.contains(cell) { cells.append(cell) }
        }
        return cells
    }

    /// How far the area reaches from its center, in meters.
    private var reach: (east: Double, north: Double, farthest: Double) {
        switch shape {
        case .circle(let radius): (radius, radius, radius)
        case .box(let east, let north): (east, north, (east * east + north * north).squareRoot())
        }
    }

    /// Of a grid whose cells are a little larger than the area. Cells are narrower near the poles.
    private var estimatedDepth: Int {
        let latitude = center.latitude.magnitude
        var depth = latitude > 80 ? -3 : latitude > 66 ? -2 : -1
        var meters = reach.farthest
        while meters < Self.halfEquator, depth < GeoCell.finestDepth {
            meters *= 2
            depth += 1
        }
        return max(depth, 1)
    }

    /// In degrees. Only for an ``estimatedDepth`` above 1: the area reaches less than 46° then, so the cosine's angle is in range.
    private var bounds: (west: Double, east: Double, south: Double, north: Double) {
        let north = reach.north / GeoPoint.earthRadius / GeoPoint.radiansPerDegree
        let scale = Trigonometry.cosine(
            (center.latitude.magnitude + north) * GeoPoint.radiansPerDegree)
        let east = reach.east / GeoPoint.earthRadius / scale / GeoPoint.radiansPerDegree
        return (
            center.longitude - east, center.longitude + east, center.latitude - north,
            center.latitude + north
        )
    }
}
