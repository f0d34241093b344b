/// The circle or box in which a search looks for members.
struct GeoArea {
    /// In meters, from the center.
    enum Shape {
        case circle(radius: Double)
        case box(halfWidth: Double, halfHeight: Double)
    }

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

    /// Up to nine cells to search.
    var cells: [GeoCell] {
        switch shape {
        case .circle(let radius):
            return GeoCover(around: center, east: radius, north: radius, farthest: radius).cells
        case .box(let east, let north):
            let corner = (east * east + north * north).squareRoot()
            return GeoCover(around: center, east: east, north: north, farthest: corner).cells
        }
    }
}
