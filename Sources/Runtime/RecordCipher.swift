import CCrypto
import Primitives

/// AES-256-GCM for one direction of a link, a record at a time. Confined to one thread.
///
/// A record's nonce is its header and its number: so a record opens only with its own header and at its own place.
///
/// Safe: OpenSSL gets addresses only for the length of a call, each with its count.
@safe final class RecordCipher {
    private let context: OpaquePointer?
    private let seals: Int32
    private var key: [UInt8]
    private var nonce = [UInt8](repeating: 0, count: Crypto.nonceByteCount)
    private var recordCount: UInt64 = 0
    /// What the present key has sealed. A short record counts as 4 KiB.
    private var byteCount = 0
    private let keyByteLimit: Int

    init(key: [UInt8], seals: Bool, keyByteLimit: Int) {
        (self.key, self.seals, self.keyByteLimit) = (key, seals ? 1 : 0, keyByteLimit)
        unsafe context = EVP_CIPHER_CTX_new()
        demand(unsafe EVP_CipherInit_ex(context, EVP_aes_256_gcm(), nil, key, nil, self.seals))
    }

    deinit { unsafe EVP_CIPHER_CTX_free(context) }

    // MARK: Hot path

    /// Begins the next record, of `count` bytes.
    func begin(header: UInt32, count: Int) {
        if byteCount >= keyByteLimit {
            key = Crypto.deriveKey(secret: key, salt: [], purpose: "martlet next key 1")
            demand(unsafe EVP_CipherInit_ex(context, nil, nil, key, nil, seals))
            byteCount = 0
        }
        nonce.store(littleEndian: header, at: 0)
        nonce.store(littleEndian: recordCount, at: 4)
        demand(unsafe EVP_CipherInit_ex(context, nil, nil, nil, nonce, seals))
        recordCount += 1
        byteCount += max(count, 4096)
    }

    /// Appends the next part of the record, sealed or opened. What is opened may be forged until ``isGenuine(tag:)``.
    func convert(_ bytes: Span<UInt8>, into output: inout [UInt8]) {
        output.append(addingCapacity: bytes.count) { room in
            unsafe room.withUnsafeMutableBufferPointer { room, count in
                var length: Int32 = 0
                unsafe bytes.withUnsafeBufferPointer { bytes in
                    demand(
                        unsafe EVP_CipherUpdate(
                            context, room.baseAddress, &length, bytes.baseAddress,
                            Int32(bytes.count)))
                }
                count = Int(length)
            }
        }
    }

    /// Ends a record that is sealed.
    func appendTag(to output: inout [UInt8]) {
        output.append(addingCapacity: Crypto.tagByteCount) { room in
            unsafe room.withUnsafeMutableBufferPointer { room, count in
                var length: Int32 = 0
                demand(unsafe EVP_CipherFinal_ex(context, room.baseAddress, &length))
                demand(
                    unsafe EVP_CIPHER_CTX_ctrl(
                        context, EVP_CTRL_AEAD_GET_TAG, Int32(Crypto.tagByteCount), room.baseAddress
                    ))
                count = Crypto.tagByteCount
            }
        }
    }

    /// Ends a record that is opened.
    func isGenuine(tag: inout [UInt8]) -> Bool {
        precondition(tag.count == Crypto.tagByteCount, "a tag of \(tag.count) bytes")
        var length: Int32 = 0
        demand(
            unsafe EVP_CIPHER_CTX_ctrl(
                context, EVP_CTRL_AEAD_SET_TAG, Int32(Crypto.tagByteCount), &tag))
        return unsafe EVP_CipherFinal_ex(context, &tag, &length) == 1
    }

    private func demand(_ status: Int32) {
        precondition(status == 1, "libcrypto refuses AES-256-GCM")
    }
}
