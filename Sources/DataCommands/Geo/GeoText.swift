import Commands
import Primitives
import RESP
import Search

/// How points, units and distances are read and written.
extension GeoPoint {
    init(parsing longitude: Span<UInt8>, _ latitude: Span<UInt8>) throws(CommandError) {
        self.init(longitude: try longitude.score(), latitude: try latitude.score())
        guard Coordinates.areValid(longitude: self.longitude, latitude: self.latitude) else {
            throw CommandError(
                "ERR invalid longitude,latitude pair "
                    + "\(self.longitude.withSixDecimals),\(self.latitude.withSixDecimals)")
        }
    }
}

extension Span<UInt8> {
    func metersPerUnit() throws(CommandError) -> Double {
        if equalsIgnoringCase("m") { return 1 }
        if equalsIgnoringCase("km") { return 1000 }
        if equalsIgnoringCase("ft") { return 0.3048 }
        if equalsIgnoringCase("mi") { return 1609.34 }
        throw CommandError("ERR unsupported unit provided. please use M, KM, FT, MI")
    }
}

extension ReplyWriter {
    mutating func point(_ point: GeoPoint) {
        let (longitude, latitude) = (point.longitude.text, point.latitude.text)
        array(2)
        double(longitude.bytes)
        double(latitude.bytes)
    }

    /// A distance on the earth, in any unit, with four decimals.
    mutating func distance(_ distance: Double) {
        var rest = Int((distance * 10_000).rounded(.toNearestOrEven))
        var text = InlineArray<16, UInt8>(repeating: UInt8(ascii: "."))
        let point = text.count - 5
        var first = text.count
        while rest > 0 || first >= point {
            first -= 1
            if first == point { continue }
            text[first] = UInt8(ascii: "0") + UInt8(rest % 10)
            rest /= 10
        }
        bulk(text.span.extracting(first...))
    }

    /// The standard geohash, whose grid reaches the poles. A score has bits for ten letters; the eleventh is always 0.
    mutating func geohash(_ point: GeoPoint) {
        let letters: StaticString = "0123456789bcdefghjkmnpqrstuvwxyz"
        let code = GeoCell(of: point, latitudeLimit: 90).code
        var text = InlineArray<11, UInt8>(repeating: UInt8(ascii: "0"))
        for index in 0..<10 { text[index] = letters.bytes[Int(code >> (47 - 5 * index)) & 31] }
        bulk(text.span)
    }
}

extension Double {
    /// Of a finite number, with up to 17 decimals.
    fileprivate var text: FloatText {
        guard isNormal else { return ExtendedFloat.zero.text }
        let size = ExtendedFloat(
            rounding: UInt128(significandBitPattern | 1 << 52), exponent: exponent - 52)
        return (self < 0 ? -size : size).text
    }

    fileprivate var withSixDecimals: String {
        let prefix = sign == .minus ? "-" : ""
        guard isFinite else { return prefix + "inf" }
        let whole = magnitude.rounded(.down)
        let millionths = Int(((magnitude - whole) * 1e6).rounded(.toNearestOrEven))
        let text = (whole + Double(millionths / 1_000_000)).text
        let digits = String(decoding: [UInt8](copying: text.bytes), as: UTF8.self)
        return "\(prefix)\(digits).\(String(1_000_000 + millionths).suffix(6))"
    }
}
