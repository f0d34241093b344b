/// A spread value lies beside the entry of its key, which has its address.
extension Entry {
    /// A key with a value that is not compact.
    static func allocate<Value: ~Copyable>(
        key: Span<UInt8>, _ type: ValueType, boxing value: consuming Value, era: UInt32
    ) -> Entry {
        let byteCount = MemoryLayout<UInt>.size
        let entry = allocate(
            key: key, type: type, valueByteCount: byteCount, capacity: byteCount, hasLinks: false,
            era: era)
        let box = UnsafeMutablePointer<Value>.allocate(capacity: 1)
        unsafe box.initialize(to: value)
        unsafe entry.valueStart.storeBytes(of: UInt(bitPattern: box), as: UInt.self)
        entry.set(entry.field(at: 16) | Self.spreadBit, at: 16)
        return entry
    }

    /// Where the value is of a key of this type, of whose values all that are spread are a `Value`.
    private func box<Value: ~Copyable>(_ type: ValueType) -> UnsafeMutablePointer<Value> {
        precondition(
            field(at: 16) & Self.formBits == UInt32(type.rawValue) | Self.spreadBit,
            "a \(self.type) taken for a spread \(type)")
        let address = unsafe valueStart.loadUnaligned(as: UInt.self)
        guard let box = unsafe UnsafeMutablePointer<Value>(bitPattern: address) else {
            preconditionFailure("a \(type) that is nowhere")
        }
        return unsafe box
    }

    private func freeBox<Value: ~Copyable>(_ box: UnsafeMutablePointer<Value>) {
        unsafe box.deinitialize(count: 1)
        unsafe box.deallocate()
    }

    // MARK: Hashes

    /// A hash without fields, to which they can be added.
    static func allocateHash(key: Span<UInt8>, era: UInt32) -> Entry {
        allocate(key: key, .hash, boxing: FieldMap(), era: era)
    }

    /// The fields of a hash that is not compact.
    var fields: FieldMap {
        unsafeAddress { unsafe UnsafePointer(box(.hash)) }
        nonmutating unsafeMutableAddress { unsafe box(.hash) }
    }

    /// Frees up to `limit` fields, and the map with the last.
    ///
    /// - Returns: How many were freed; fewer than `limit` when the map is gone.
    func freeFields(limit: Int) -> Int {
        let freed = fields.freeSome(limit: limit)
        if freed < limit { unsafe freeBox(box(.hash) as UnsafeMutablePointer<FieldMap>) }
        return freed
    }

    // MARK: Collections

    /// The elements of a list, set or sorted set that is not compact.
    var collection: SpreadCollection {
        unsafeAddress { unsafe UnsafePointer(collectionBox) }
        nonmutating unsafeMutableAddress { unsafe collectionBox }
    }

    private var collectionBox: UnsafeMutablePointer<SpreadCollection> {
        let type = type
        precondition(type.isCollection, "a \(type) taken for a collection")
        return unsafe box(type)
    }

    /// Frees up to `limit` blocks of the collection, and the collection with the last.
    ///
    /// - Returns: How many were freed; fewer than `limit` when the collection is gone.
    func freeCollection(limit: Int) -> Int {
        let freed = collection.freeSome(limit: limit)
        if freed < limit { unsafe freeBox(collectionBox) }
        return freed
    }

    // MARK: Streams

    /// A key with a stream.
    static func allocateStream(
        key: Span<UInt8>, _ value: consuming Stream = Stream(), era: UInt32
    ) -> Entry {
        allocate(key: key, .stream, boxing: value, era: era)
    }

    /// The stream of a key that has one.
    var stream: Stream {
        unsafeAddress { unsafe UnsafePointer(box(.stream)) }
        nonmutating unsafeMutableAddress { unsafe box(.stream) }
    }

    /// See ``EntryAhead/prefetchStream(step:)``.
    func prefetchStream(step: Int) -> Bool {
        if step > 0 { return stream.prefetch(step: step) }
        unsafe prefetchValue(at: UnsafePointer(box(.stream) as UnsafeMutablePointer<Stream>))
        return true
    }

    /// Frees up to `limit` parts of the stream, and the stream with the last.
    ///
    /// - Returns: How many were freed; fewer than `limit` when the stream is gone.
    func freeStream(limit: Int) -> Int {
        let freed = stream.freeSome(limit: limit)
        if freed < limit { unsafe freeBox(box(.stream) as UnsafeMutablePointer<Stream>) }
        return freed
    }
}
