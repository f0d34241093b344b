import CCrypto

/// The AES-256-GCM functions of the OpenSSL provider that EVP would select (provider-cipher(7)).
///
/// EVP looks up parameters by name for each record, which takes 40% of the time of a short one.
///
/// Safe and Sendable: immutable, and the provider is never unloaded.
@safe struct GCMProvider: @unchecked Sendable {
    typealias Context = UnsafeMutableRawPointer?
    typealias Input = UnsafePointer<UInt8>?
    typealias Output = UnsafeMutablePointer<UInt8>?
    typealias Parameters = UnsafeMutablePointer<OSSL_PARAM>?
    /// Takes a key and a nonce with their lengths; `nil` keeps the current one.
    typealias Initializer = @convention(c) (Context, Input, Int, Input, Int, Parameters) -> Int32

    static let shared = GCMProvider()

    let providerContext: Context
    let newContext: @convention(c) (Context) -> Context
    let freeContext: @convention(c) (Context) -> Void
    let beginEncryption: Initializer
    let beginDecryption: Initializer
    let update:
        @convention(c) (Context, Output, UnsafeMutablePointer<Int>, Int, Input, Int) -> Int32
    let finish: @convention(c) (Context, Output, UnsafeMutablePointer<Int>, Int) -> Int32
    let getParameters: @convention(c) (Context, Parameters) -> Int32
    let setParameters: @convention(c) (Context, Parameters) -> Int32

    private init() {
        // The cipher is never freed, which keeps its provider loaded.
        guard let cipher = unsafe EVP_CIPHER_fetch(nil, "AES-256-GCM", nil),
            let provider = unsafe EVP_CIPHER_get0_provider(cipher),
            let table = unsafe Self.dispatchTable(of: cipher, in: provider)
        else { preconditionFailure("libcrypto has no AES-256-GCM") }
        func function<Function>(_ id: Int32) -> Function {
            var entry = unsafe table
            while unsafe entry.pointee.function_id != id {
                precondition(
                    unsafe entry.pointee.function_id != 0, "AES-256-GCM lacks function \(id)")
                unsafe entry += 1
            }
            return unsafe unsafeBitCast(entry.pointee.function, to: Function.self)
        }
        unsafe providerContext = OSSL_PROVIDER_get0_provider_ctx(provider)
        unsafe newContext = function(OSSL_FUNC_CIPHER_NEWCTX)
        unsafe freeContext = function(OSSL_FUNC_CIPHER_FREECTX)
        unsafe beginEncryption = function(OSSL_FUNC_CIPHER_ENCRYPT_INIT)
        unsafe beginDecryption = function(OSSL_FUNC_CIPHER_DECRYPT_INIT)
        unsafe update = function(OSSL_FUNC_CIPHER_UPDATE)
        unsafe finish = function(OSSL_FUNC_CIPHER_FINAL)
        unsafe getParameters = function(OSSL_FUNC_CIPHER_GET_CTX_PARAMS)
        unsafe setParameters = function(OSSL_FUNC_CIPHER_SET_CTX_PARAMS)
    }

    private static func dispatchTable(of cipher: OpaquePointer, in provider: OpaquePointer)
        -> UnsafePointer<OSSL_DISPATCH>?
    {
        var isUncacheable: Int32 = 0
        var algorithm = unsafe OSSL_PROVIDER_query_operation(
            provider, OSSL_OP_CIPHER, &isUncacheable)
        while let names = unsafe algorithm?.pointee.algorithm_names {
            let name = String(unsafe String(cString: names).prefix { $0 != ":" })
            if unsafe EVP_CIPHER_is_a(cipher, name) == 1 {
                return unsafe algorithm?.pointee.implementation
            }
            unsafe algorithm = algorithm?.successor()
        }
        return nil
    }
}
