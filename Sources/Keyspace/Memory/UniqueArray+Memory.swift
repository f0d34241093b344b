import BasicContainers
import CPrimitives

extension UniqueArray where Element: ~Copyable {
    /// The size of the array's storage, without what its elements own.
    var memoryByteCount: Int { capacity * MemoryLayout<Element>.stride }

    /// Loads the first elements into the processor's cache.
    func prefetch() {
        unsafe span.withUnsafeBufferPointer { unsafe martlet_prefetch($0.baseAddress) }
    }
}
