import CCrypto
import Primitives

/// AES-256-GCM for one direction of a link, a record at a time. Confined to one thread.
///
/// A record's nonce is its header and its number: so a record opens only with its own header and at its own place.
///
/// Safe: OpenSSL gets addresses only for the length of a call, each with its count.
@safe final class RecordCipher {
    private let gcm = GCMProvider.shared
    private let context: GCMProvider.Context
    private let initialize: GCMProvider.Initializer
    /// The tag's parameter and the list's terminator.
    private let parameters = UnsafeMutablePointer<OSSL_PARAM>.allocate(capacity: 2)
    private var key: [UInt8]
    private var nonce = [UInt8](repeating: 0, count: Crypto.nonceByteCount)
    private var recordCount: UInt64 = 0
    /// What the present key has encrypted. A short record counts as 4 KiB.
    private var byteCount = 0
    private let keyByteLimit: Int

    init(key: [UInt8], encrypts: Bool, keyByteLimit: Int) {
        (self.key, self.keyByteLimit) = (key, keyByteLimit)
        unsafe initialize = encrypts ? gcm.beginEncryption : gcm.beginDecryption
        unsafe context = gcm.newContext(gcm.providerContext)
        precondition(unsafe context != nil, "no memory for AES-256-GCM")
        let name = unsafe UnsafeRawPointer(("tag" as StaticString).utf8Start)
        unsafe parameters.initialize(repeating: OSSL_PARAM_construct_end(), count: 2)
        unsafe parameters[0] = OSSL_PARAM_construct_octet_string(
            name.assumingMemoryBound(to: CChar.self), nil, Crypto.tagByteCount)
        demand(unsafe initialize(context, key, key.count, nil, 0, nil))
    }

    deinit {
        unsafe gcm.freeContext(context)
        unsafe parameters.deallocate()
    }

    // MARK: Hot path

    /// Begins the next record, of `count` bytes.
    func begin(header: UInt32, count: Int) {
        if byteCount >= keyByteLimit {
            key = Crypto.deriveKey(secret: key, salt: [], purpose: "martlet next key 1")
            demand(unsafe initialize(context, key, key.count, nil, 0, nil))
            byteCount = 0
        }
        nonce.store(littleEndian: header, at: 0)
        nonce.store(littleEndian: recordCount, at: 4)
        demand(unsafe initialize(context, nil, 0, nonce, nonce.count, nil))
        recordCount += 1
        byteCount += max(count, 4096)
    }

    /// Appends the next part of the record, encrypted or opened. What is opened may be forged until ``isGenuine(tag:)``.
    func convert(_ bytes: Span<UInt8>, into output: inout [UInt8]) {
        output.append(addingCapacity: bytes.count) { room in
            unsafe room.withUnsafeMutableBufferPointer { room, count in
                unsafe bytes.withUnsafeBufferPointer { bytes in
                    demand(
                        unsafe gcm.update(
                            context, room.baseAddress, &count, bytes.count, bytes.baseAddress,
                            bytes.count))
                }
            }
        }
    }

    /// Ends a record that is encrypted.
    func appendTag(to output: inout [UInt8]) {
        output.append(addingCapacity: Crypto.tagByteCount) { room in
            unsafe room.withUnsafeMutableBufferPointer { room, count in
                demand(unsafe gcm.finish(context, room.baseAddress, &count, 0))
                unsafe parameters[0].data = UnsafeMutableRawPointer(room.baseAddress)
                demand(unsafe gcm.getParameters(context, parameters))
                count = Crypto.tagByteCount
            }
        }
    }

    /// Ends a record that is opened.
    func isGenuine(tag: inout [UInt8]) -> Bool {
        precondition(tag.count == Crypto.tagByteCount, "a tag of \(tag.count) bytes")
        return unsafe tag.withUnsafeMutableBufferPointer { tag in
            var length = 0
            unsafe parameters[0].data = UnsafeMutableRawPointer(tag.baseAddress)
            demand(unsafe gcm.setParameters(context, parameters))
            return unsafe gcm.finish(context, tag.baseAddress, &length, 0) == 1
        }
    }

    private func demand(_ status: Int32) {
        precondition(status == 1, "libcrypto refuses AES-256-GCM")
    }
}
