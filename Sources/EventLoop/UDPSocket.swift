import CLibuv
import Glibc
package import Primitives

/// A bound UDP socket. Bound to `::`, it speaks v4 as well.
@safe package final class UDPSocket: LoopObject {
    private let loop: Loop
    private let isVersionSix: Bool
    private let reaches: (versionFour: Bool, versionSix: Bool)
    private let onReceive: (Span<UInt8>, SocketAddress) -> Void

    private var udp: UnsafeMutablePointer<uv_udp_t> {
        unsafe memory.assumingMemoryBound(to: uv_udp_t.self)
    }

    /// `onReceive` is called with each packet; its bytes are valid only during the call.
    package init(
        loop: Loop, address: SocketAddress,
        onReceive: @escaping (Span<UInt8>, SocketAddress) -> Void
    ) throws(SystemError) {
        self.loop = loop
        self.onReceive = onReceive
        let address = address.bindable
        isVersionSix = address.isVersionSix
        // Also true of a v4-mapped address.
        let isVersionFour = !address.address.host.contains(":")
        reaches = (isVersionFour || address.isDualStack, !isVersionFour)
        super.init(UV_UDP)
        let family = UInt32(isVersionSix ? AF_INET6 : AF_INET)
        try SystemError.check(unsafe uv_udp_init_ex(loop.raw, udp, family), "make a UDP socket")
        didOpen()
        do {
            if isVersionSix { try speakVersionFour() }
            let text = "bind UDP \(address.address)"
            let bound = unsafe address.withPointer { unsafe uv_udp_bind(udp, $0, 0) }
            try SystemError.check(bound, text)
            try SystemError.check(startReading(), text)
        } catch {
            close()
            throw error
        }
    }

    /// A system may be set up so that a socket on `::` has v6 only (`net.ipv6.bindv6only`).
    private func speakVersionFour() throws(SystemError) {
        var descriptor: Int32 = -1
        try SystemError.check(unsafe uv_fileno(handle, &descriptor), "find a UDP socket")
        var off: Int32 = 0
        let size = socklen_t(MemoryLayout<Int32>.size)
        let status = unsafe setsockopt(
            descriptor, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &off, size)
        guard status == 0 else { throw .last("use a UDP socket for IPv4") }
    }

    private func startReading() -> Int32 {
        unsafe uv_udp_recv_start(
            udp,
            { handle, _, buffer in
                guard let buffer = unsafe buffer, let data = unsafe handle?.pointee.data else {
                    return
                }
                let socket = unsafe Unmanaged<UDPSocket>.fromOpaque(data).takeUnretainedValue()
                unsafe buffer.pointee.base =
                    socket.loop.readBuffer.baseAddress?.assumingMemoryBound(to: CChar.self)
                unsafe buffer.pointee.len = Loop.readBufferByteCount
            },
            { handle, byteCount, _, sender, flags in
                guard byteCount > 0, flags & UV_UDP_PARTIAL.rawValue == 0,
                    let sender = unsafe SocketAddress(copying: sender),
                    let data = unsafe handle?.pointee.data
                else { return }
                let socket = unsafe Unmanaged<UDPSocket>.fromOpaque(data).takeUnretainedValue()
                socket.didReceive(byteCount, from: sender)
            })
    }

    private func didReceive(_ byteCount: Int, from sender: SocketAddress) {
        guard isOpen else { return }
        let bytes = unsafe UnsafeRawBufferPointer(rebasing: loop.readBuffer[..<byteCount])
        unsafe bytes.withMemoryRebound(to: UInt8.self) { bytes in
            onReceive(unsafe bytes.span, sender)
        }
    }

    package var boundAddress: Address? {
        var storage = sockaddr_storage()
        var byteCount = Int32(MemoryLayout<sockaddr_storage>.size)
        let status = unsafe withUnsafeMutablePointer(to: &storage) { storage in
            unsafe storage.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe uv_udp_getsockname(udp, $0, &byteCount)
            }
        }
        return status == 0 ? SocketAddress(storage).address : nil
    }

    /// Whether the socket's family can speak to the address.
    package func canReach(_ address: SocketAddress) -> Bool {
        address.isVersionSix ? reaches.versionSix : reaches.versionFour
    }

    /// Sends one packet, or drops it: UDP promises no more than that.
    package func send(_ bytes: Span<UInt8>, to address: SocketAddress) {
        guard isOpen else { return }
        _ = unsafe bytes.withUnsafeBufferPointer { bytes in
            var buffer = unsafe uv_buf_t(UnsafeRawBufferPointer(bytes))
            return unsafe address.mapped(toVersionSix: isVersionSix).withPointer {
                unsafe uv_udp_try_send(udp, &buffer, 1, $0)
            }
        }
    }
}
