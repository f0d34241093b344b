/// A point of a `GEO` field or query, in degrees.
package struct Coordinates: Sendable {
    /// How far apart two points are, in meters.
    package typealias Distance = @Sendable (Coordinates, Coordinates) -> Double

    /// Where the map of the Web Mercator projection ends.
    package static var latitudeLimit: Double { 85.05112878 }

    package let longitude: Double
    package let latitude: Double

    /// Whether the Web Mercator projection covers a point. `GEOADD` and indexes accept no others.
    package static func areValid(longitude: Double, latitude: Double) -> Bool {
        longitude.magnitude <= 180 && latitude.magnitude <= latitudeLimit
    }

    init?(longitude: Double, latitude: Double) {
        guard Self.areValid(longitude: longitude, latitude: latitude) else { return nil }
        (self.longitude, self.latitude) = (longitude, latitude)
    }

    /// Parses `longitude,latitude`. A space may separate them too.
    init?(_ text: Span<UInt8>) {
        guard
            let gap = text.indices.first(where: {
                text[$0] == UInt8(ascii: ",") || text[$0] == 0x20
            }),
            let longitude = Double(searchText: text.extracting(..<gap)),
            let latitude = Double(searchText: text.extracting((gap + 1)...))
        else { return nil }
        self.init(longitude: longitude, latitude: latitude)
    }
}
