import Expectations
import Testing

@testable import Commands
@testable import DataCommands

@Suite("INCRBYFLOAT's numbers") struct FloatTests {
    /// What redis-server 7.0.15 on x86-64 answers.
    @Test(
        "are those of an 80-bit long double",
        arguments: [
            ("0.1", "0.2", "0.3"), ("10.50", "0.1", "10.6"), ("5.0e3", "2.0e2", "5200"),
            ("3.0", "1.000000000000000005", "4.00000000000000001"),
            ("1", "1e-17", "1.00000000000000001"),
            ("0x10", "1", "17"), ("1", "0x1p4", "17"),
            ("9007199254740993", "0.5", "9007199254740993.5"),
            ("18446744073709551615", "0.5", "18446744073709551616"),
            ("1", "-1", "0"), ("-0", "-0.0", "0"), ("1", "-1.5", "-0.5"), ("0", "1e-18", "0"),
        ])
    func sums(value: String, increment: String, sum: String) {
        var runner = CommandRunner()
        _ = runner.run("SET f \(value)")
        expect(runner.run("INCRBYFLOAT f \(increment)"), equals: "$\(sum.utf8.count)\r\n\(sum)\r\n")
    }

    /// 2^64 and more have no odd neighbours. What glibc's `strtold` and `%.17Lf` give.
    @Test(
        "are rounded to the nearest, and from halfway to the even one",
        arguments: [
            ("18446744073709551617", "18446744073709551616"),
            ("18446744073709551619", "18446744073709551620"),
            ("18446744073709551617." + tail, "18446744073709551618"),
            ("1844674407370955161.7e1", "18446744073709551616"),
            ("-0x10000000000000001", "-18446744073709551616"),
            ("0x10000000000000003", "18446744073709551620"),
            ("0x10000000000000001." + tail, "18446744073709551618"),
            ("123456789012345678901234567890", "123456789012345678899921813504"),
            ("0.12345678901234567891", "0.12345678901234568"),
            ("0.000000000000000005", "0"), ("0.000000000000000015", "0.00000000000000002"),
            ("-0.000000000000000004", "0"), ("99999999999999999999.99", "100000000000000000000"),
        ])
    func rounding(text: String, rounded: String) throws {
        let number = try ExtendedFloat.argument([UInt8](text.utf8).span)
        expect(
            String(decoding: [UInt8](copying: number.text.bytes), as: UTF8.self), equals: rounded)
    }

    private static let tail = String(repeating: "0", count: 4000) + "1"

    @Test("go as far down as half of 2^-16445") func smallest() throws {
        expectNil(ExtendedFloat(parsing: [UInt8]("1.82e-4951".utf8).span))
        let least = try ExtendedFloat.argument([UInt8]("1.83e-4951".utf8).span)
        expect(least, equals: (try ExtendedFloat.argument([UInt8]("0x1p-16445".utf8).span)))
    }

    /// (2^64 + 1) * 2^-3000 is halfway between two numbers.
    @Test("are read to the last digit where the first ones don't decide") func longDigits() throws {
        let middle = LongDecimal(1 << 64 + 1, exponent: -3000).digits
        expect(middle.count, equals: 2117)
        let lower = try ExtendedFloat.argument([UInt8]("0x10000000000000000p-3000".utf8).span)
        let upper = try ExtendedFloat.argument([UInt8]("0x10000000000000002p-3000".utf8).span)
        let exponent = Array("e-3000".utf8)
        try expect(ExtendedFloat.argument((middle + exponent).span), equals: lower)
        try expect(
            ExtendedFloat.argument((middle + Array(".1".utf8) + exponent).span), equals: upper)
        let below = middle.dropLast() + [middle[middle.count - 1] - 1] + Array(".9".utf8)
        try expect(ExtendedFloat.argument((below + exponent).span), equals: lower)
    }

    @Test(
        "refuse what is no number",
        arguments: [
            "abc", "1.2.3", "1e", ".", "e1", "\" 1\"", "\"1 \"", "nan", "1e5000", "1e-5000", "0x",
            "\"\"", "+", "--1", "0x1p", "1_0",
        ])
    func refused(text: String) {
        var runner = CommandRunner()
        expect(runner.run("INCRBYFLOAT f \(text)"), equals: "-ERR value is not a valid float\r\n")
    }

    @Test("stay finite", arguments: ["inf", "-inf", "infinity", "+INF"]) func infinite(text: String)
    {
        var runner = CommandRunner()
        expect(
            runner.run("INCRBYFLOAT f \(text)"),
            equals: "-ERR increment would produce NaN or Infinity\r\n")
    }

    @Test("are in the order of their sizes") func order() throws {
        let texts = [
            "-inf", "-1e4932", "-18446744073709551617", "-18446744073709551615", "-2", "-1.5",
            "-1e-4900", "0",
            "1e-4940", "1e-4900", "0.1", "0.10000000000000000001", "1", "9007199254740993",
            "1e4932", "inf",
        ]
        let numbers = try texts.map { try ExtendedFloat.argument([UInt8]($0.utf8).span) }
        for (index, number) in numbers.enumerated() {
            for (otherIndex, other) in numbers.enumerated() {
                expect(
                    (number < other), equals: (index < otherIndex),
                    "\(texts[index]) and \(texts[otherIndex])")
            }
            expect(index == 0 || index == numbers.count - 1 || !(.greatest < number))
            expect(-(-number), equals: number)
        }
        expect(!(ExtendedFloat.greatest < .greatest) && ExtendedFloat.least < .greatest)
    }

    /// (2^64 - 1) * 2^16320 has 4933 digits; half of its last place more would be infinite.
    @Test("saturate at the largest long double") func saturation() throws {
        let greatest = String(
            decoding: [UInt8](copying: ExtendedFloat.greatest.text.bytes), as: UTF8.self)
        expect(greatest.utf8.count == 4933 && greatest.hasPrefix("118973149535723176502"))
        var runner = CommandRunner()
        expect(runner.run("SET f 1e4932"), equals: "+OK\r\n")
        expect(runner.run("INCREX f BYFLOAT 1e4932").hasSuffix("\r\n$1\r\n0\r\n"))
        let reply = runner.run("INCREX f BYFLOAT 1e4932 SATURATE")
        expect(reply.hasPrefix("*2\r\n$4933\r\n\(greatest)\r\n"))
        expect(runner.run("GET f"), equals: "$4933\r\n\(greatest)\r\n")
        let again = runner.run("INCREX f BYFLOAT 1 SATURATE")
        expect(again, equals: "*2\r\n$4933\r\n\(greatest)\r\n$1\r\n0\r\n")
    }
}
