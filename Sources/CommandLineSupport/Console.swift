import Admin
import FoundationEssentials
import Glibc

/// Standard output and standard error, unbuffered.
package enum Console {
    package static func print(_ text: String) {
        write(text, to: STDOUT_FILENO)
    }

    package static func error(_ text: String) {
        write(text, to: STDERR_FILENO)
    }

    private static func write(_ text: String, to descriptor: Int32) {
        var rest = Array((text + "\n").utf8)[...]
        while !rest.isEmpty {
            let count = unsafe rest.withUnsafeBytes { bytes in
                unsafe Glibc.write(descriptor, bytes.baseAddress, bytes.count)
            }
            // Nobody is left to be told that the reader is gone.
            guard count >= 0 || errno == EINTR else { return }
            rest = rest.dropFirst(max(count, 0))
        }
    }

    /// One JSON document with sorted keys, so that outputs can be compared.
    package static func printJSON(_ value: some Encodable) throws {
        print(try jsonText(value))
    }
}
