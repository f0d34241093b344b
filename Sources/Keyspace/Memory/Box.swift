import CPrimitives

/// A value with memory of its own, or none: for a large part that few of its owners need.
///
/// Safe because it alone has the address, and frees the value when it goes.
@safe struct Box<Value: ~Copyable>: ~Copyable {
    private var address: UnsafeMutablePointer<Value>?

    init() { unsafe address = nil }

    init(_ value: consuming Value) {
        let made = UnsafeMutablePointer<Value>.allocate(capacity: 1)
        unsafe made.initialize(to: value)
        unsafe address = made
    }

    deinit {
        guard let address = unsafe address else { return }
        unsafe address.deinitialize(count: 1)
        unsafe address.deallocate()
    }

    var isEmpty: Bool { unsafe address == nil }

    /// The value, which must be there.
    var value: Value {
        unsafeAddress { unsafe UnsafePointer(presentAddress) }
        unsafeMutableAddress { unsafe presentAddress }
    }

    private var presentAddress: UnsafeMutablePointer<Value> {
        guard let address = unsafe address else { preconditionFailure("an empty box is opened") }
        return unsafe address
    }

    /// Access to the value for as long as the box has it.
    var reference: BoxReference<Value> { unsafe BoxReference(address: presentAddress) }

    /// Loads the value into the processor's cache.
    func prefetch() {
        guard let address = unsafe address else { return }
        unsafe prefetchValue(at: address)
    }

    /// Takes the value out.
    consuming func take() -> Value {
        let address = unsafe presentAddress
        discard self
        let value = unsafe address.move()
        unsafe address.deallocate()
        return value
    }
}

/// A copyable handle on the value of a ``Box``, without a reference count.
///
/// Safe as long as its holders drop it before the box goes.
@safe struct BoxReference<Value: ~Copyable> {
    fileprivate let address: UnsafeMutablePointer<Value>

    var value: Value {
        unsafeAddress { unsafe UnsafePointer(address) }
        nonmutating unsafeMutableAddress { unsafe address }
    }
}

func prefetchValue<Value: ~Copyable>(at address: UnsafePointer<Value>) {
    for offset in stride(from: 0, to: MemoryLayout<Value>.size, by: 64) {
        unsafe martlet_prefetch(UnsafeRawPointer(address) + offset)
    }
}
