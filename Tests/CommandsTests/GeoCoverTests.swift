import Expectations
import Testing

@testable import Commands
@testable import DataCommands

@Suite("The cells of a geospatial search") struct GeoCoverTests {
    /// The digest is that of release 0.2.0. `GEOSEARCHSTORE … ANY` in its log entries depends on these cells.
    @Test("are those of released versions, in the same order") func released() {
        let limit = GeoPoint.latitudeLimit
        var lengths: [Double] = [0, 20037726.37 / 1024, .infinity]
        lengths += sequence(first: 0.05) { $0 * 1.3 }.prefix(80)
        let shapes = lengths.flatMap { meters -> [GeoArea.Shape] in
            [.circle(radius: meters), .box(halfWidth: meters, halfHeight: meters / 5)]
        }
        var digest: UInt64 = 0
        for longitude in [-180, -179.99, -45, 0, 13.361389, 179.99, 180] {
            for latitude in [-limit, -80, -66.1, 0, 38.115556, 66, 80.1, limit] {
                let center = GeoPoint(longitude: longitude, latitude: latitude)
                for cell in shapes.flatMap({ GeoArea($0, around: center).cells }) {
                    digest = (digest &* 31 &+ cell.code) &* 31 &+ UInt64(cell.scores.upperBound)
                }
            }
        }
        expect(digest, equals: 0xABF5_2823_3E1C_DAD0)
    }
}
