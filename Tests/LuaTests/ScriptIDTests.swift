import Expectations
import Lua
import Testing

@Suite("Names of scripts") struct ScriptIDTests {
    @Test("are 40 hexadecimal digits of either case, and no other byte anywhere") func digits() {
        let name = Array("0123456789abcdef0fedcba987654321a1b2c3d4".utf8)
        for place in name.indices {
            for byte in UInt8.min...UInt8.max {
                var digits = name
                digits[place] = byte
                let isDigit = "0123456789abcdefABCDEF".utf8.contains(byte)
                let found = ScriptID(digits: digits.span)?.digits
                expect(
                    found, equals: (isDigit ? digits.map { $0 | 0x20 } : nil), "\(byte) at \(place)"
                )
            }
        }
    }
}
