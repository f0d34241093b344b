import Search

/// A point on the map, in degrees. Distances are in meters, on a sphere.
///
/// The order of the operations decides the last bit of a distance, which `STOREDIST` stores.
struct GeoPoint {
    static var latitudeLimit: Double { Coordinates.latitudeLimit }
    static let earthRadius = 6372797.560856
    static let radiansPerDegree = Double.pi / 180

    var longitude: Double
    var latitude: Double

    /// The length of the point's circle of latitude, as a part of the equator's.
    var scale: Double { Trigonometry.cosine(latitude * Self.radiansPerDegree) }

    /// How far north or south `other` is.
    func latitudeDistance(to other: GeoPoint) -> Double {
        Self.earthRadius * Self.angle(latitude, other.latitude)
    }

    /// By the haversine formula. `scales` is the product of both points' ``scale``, which a search can reuse.
    func distance(to other: GeoPoint, scales: Double) -> Double {
        let east = Trigonometry.sine(Self.angle(longitude, other.longitude) / 2)
        if east == 0 { return latitudeDistance(to: other) }
        let north = Trigonometry.sine(Self.angle(latitude, other.latitude) / 2)
        let haversine = north * north + scales * east * east
        return 2 * Self.earthRadius * Trigonometry.arcsine(haversine.squareRoot())
    }

    private static func angle(_ one: Double, _ other: Double) -> Double {
        (one * radiansPerDegree - other * radiansPerDegree).magnitude
    }
}
