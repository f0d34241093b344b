import CPrimitives
import Glibc

/// An inner node of a ``BlockTree``: up to 32 children, which are leaves or all of them nodes.
///
/// ```
///    0  next      the node behind this one among those cut off
///    8  count     UInt32       of children
///   12  level     UInt32       1 when the children are leaves, else 1 more than theirs
///   16  children  32 addresses
///  272  keys      32 x 2 UInt64
///  784  totals    32 x 2 Int   of the elements below each child
/// 1296
/// ```
///
/// A child's key is at most that of its first element, and above all keys before it. That of the first child
/// is never compared: it also has what comes before.
///
/// Safe because only its tree holds it.
@safe struct BlockTreeNode {
    static let capacity = 32
    static let byteCount = 1296

    let base: UnsafeMutableRawPointer

    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    static func allocate(level: Int) -> BlockTreeNode {
        let node = unsafe BlockTreeNode(
            base: UnsafeMutableRawPointer.allocate(byteCount: byteCount, alignment: 16))
        node.next = nil
        node.count = 0
        unsafe node.base.storeBytes(of: UInt32(level), toByteOffset: 12, as: UInt32.self)
        return node
    }

    func deallocate() { unsafe base.deallocate() }

    var next: BlockTreeNode? {
        get {
            guard let next = unsafe base.load(as: UnsafeMutableRawPointer?.self) else { return nil }
            return unsafe BlockTreeNode(base: next)
        }
        nonmutating set {
            unsafe base.storeBytes(of: newValue?.base, as: UnsafeMutableRawPointer?.self)
        }
    }
    private(set) var count: Int {
        get { Int(unsafe base.load(fromByteOffset: 8, as: UInt32.self)) }
        nonmutating set {
            unsafe base.storeBytes(of: UInt32(newValue), toByteOffset: 8, as: UInt32.self)
        }
    }
    var level: Int { Int(unsafe base.load(fromByteOffset: 12, as: UInt32.self)) }

    /// Loads the node at once, where a search would wait for one cache line after the other.
    func prefetch(withTotals: Bool) {
        for offset in stride(from: 0, to: withTotals ? Self.byteCount : 784, by: 64) {
            unsafe martlet_prefetch(base + offset)
        }
    }

    // MARK: Children

    private var children: UnsafeMutablePointer<UnsafeMutableRawPointer> {
        unsafe (base + 16).assumingMemoryBound(to: UnsafeMutableRawPointer.self)
    }
    private var keys: UnsafeMutablePointer<BlockTreeKey> {
        unsafe (base + 272).assumingMemoryBound(to: BlockTreeKey.self)
    }
    private var childTotals: UnsafeMutablePointer<BlockTreeTotals> {
        unsafe (base + 784).assumingMemoryBound(to: BlockTreeTotals.self)
    }

    /// The child of a node of level 1.
    func leaf(at index: Int) -> BlockTreeLeaf { unsafe BlockTreeLeaf(base: children[index]) }
    /// The child of a node of a higher level.
    func node(at index: Int) -> BlockTreeNode { unsafe BlockTreeNode(base: children[index]) }
    func key(at index: Int) -> BlockTreeKey { unsafe keys[index] }
    func totals(at index: Int) -> BlockTreeTotals { unsafe childTotals[index] }

    func setKey(_ key: BlockTreeKey, at index: Int) { unsafe keys[index] = key }
    func setTotals(_ totals: BlockTreeTotals, at index: Int) {
        unsafe childTotals[index] = totals
    }
    func add(_ totals: BlockTreeTotals, at index: Int) { unsafe childTotals[index] += totals }

    func replace(_ index: Int, with leaf: BlockTreeLeaf) {
        unsafe children[index] = leaf.base
        setTotals(leaf.totals, at: index)
    }

    var firstLeaf: BlockTreeLeaf {
        var node = self
        while node.level > 1 { node = node.node(at: 0) }
        return node.leaf(at: 0)
    }

    var lastLeaf: BlockTreeLeaf {
        var node = self
        while node.level > 1 { node = node.node(at: node.count - 1) }
        return node.leaf(at: node.count - 1)
    }

    /// Of the elements below all children, or the first ones.
    func totals(ofFirst count: Int? = nil) -> BlockTreeTotals {
        var sum = BlockTreeTotals()
        for index in 0..<(count ?? self.count) { sum += totals(at: index) }
        return sum
    }

    /// How many elements are below the first children.
    func elementCount(ofFirst count: Int) -> Int {
        var sum = 0
        for index in 0..<count { sum &+= totals(at: index).count }
        return sum
    }

    /// The index of the child that has `key`, if any has.
    func index(of key: BlockTreeKey) -> Int {
        var start = 0
        var length = count - 1
        while length > 0 {
            let half = (length &+ 1) &>> 1
            start &+= half & ~key.mask(ifBefore: self.key(at: start &+ half))
            length &-= half
        }
        return start
    }

    /// The index of the child with the element that has `position` others before it in this node; then that is
    /// the element's position in the child.
    func index(atPosition position: inout Int) -> Int {
        for index in 0..<count - 1 {
            let below = totals(at: index).count
            if position < below { return index }
            position -= below
        }
        return count - 1
    }

    // MARK: Changes

    func insert(_ child: BlockTreeChild, at index: Int) {
        precondition(count < Self.capacity, "a child for a full node")
        move(index..<count, to: index + 1, of: self)
        unsafe children[index] = child.base
        unsafe keys[index] = child.key
        unsafe childTotals[index] = child.totals
        count += 1
    }

    func remove(_ range: Range<Int>) {
        move(range.upperBound..<count, to: range.lowerBound, of: self)
        count -= range.count
    }

    /// Puts the first children, which are nodes, in front of `list`.
    func cutOff(first count: Int, to list: inout BlockTreeNode?) {
        for index in 0..<count {
            let child = node(at: index)
            child.next = list
            list = child
        }
    }

    /// Moves the children from `index` on to `other`, which has none.
    func moveChildren(from index: Int, to other: BlockTreeNode) {
        move(index..<count, to: 0, of: other)
        other.count = count - index
        count = index
    }

    private func move(_ range: Range<Int>, to index: Int, of other: BlockTreeNode) {
        unsafe memmove(
            other.children + index, children + range.lowerBound,
            range.count * MemoryLayout<UnsafeMutableRawPointer>.stride)
        unsafe memmove(
            other.keys + index, keys + range.lowerBound,
            range.count * MemoryLayout<BlockTreeKey>.stride)
        unsafe memmove(
            other.childTotals + index, childTotals + range.lowerBound,
            range.count * MemoryLayout<BlockTreeTotals>.stride)
    }
}

/// A leaf or a node, with what its parent stores of it.
@safe struct BlockTreeChild {
    let base: UnsafeMutableRawPointer
    let key: BlockTreeKey
    let totals: BlockTreeTotals

    init(_ leaf: BlockTreeLeaf, key: BlockTreeKey) {
        unsafe base = leaf.base
        self.key = key
        totals = leaf.totals
    }

    init(_ node: BlockTreeNode) {
        unsafe base = node.base
        key = node.key(at: 0)
        totals = node.totals()
    }
}

/// The way from the root of a ``BlockTree`` to a leaf. Good until nodes change other than along it.
struct BlockTreePath {
    /// A node splits at the earliest when 16 more children came, so height needs far more elements than fit into
    /// memory.
    private static let greatestHeight = 12

    private var nodes = InlineArray<12, BlockTreeNode?>(repeating: nil)
    private var indexes = InlineArray<12, Int>(repeating: 0)
    /// How many nodes there are above the leaf, the root first.
    private(set) var height = 0
    var leaf: BlockTreeLeaf

    /// The way to the leaf that has `key`, if any has.
    init(to key: BlockTreeKey, root: BlockTreeNode?, first: BlockTreeLeaf) {
        self.init(root: root, first: first) { $0.index(of: key) }
    }

    /// The way that takes in each node the child at the index that `choose` answers.
    init(root: BlockTreeNode?, first: BlockTreeLeaf, _ choose: (BlockTreeNode) -> Int) {
        leaf = first
        if let root { descend(from: root, choose) }
    }

    /// The way to the leaf with the element that has `position` others before it; then that is its index.
    init(toPosition position: inout Int, root: BlockTreeNode) {
        leaf = root.firstLeaf
        var rest = position
        descend(from: root) { $0.index(atPosition: &rest) }
        position = rest
    }

    private mutating func descend(from top: BlockTreeNode, _ choose: (BlockTreeNode) -> Int) {
        var node = top
        while true {
            precondition(height < Self.greatestHeight, "a tree of more than \(height) levels")
            let index = choose(node)
            nodes[height] = node
            indexes[height] = index
            height += 1
            guard node.level > 1 else { return leaf = node.leaf(at: index) }
            node = node.node(at: index)
        }
    }

    func node(at depth: Int) -> BlockTreeNode {
        guard let node = nodes[depth] else { preconditionFailure("no node at \(depth)") }
        return node
    }

    func index(at depth: Int) -> Int { indexes[depth] }

    /// The node above the leaf, and the leaf's index in it; `nil` if the leaf is the whole tree.
    var parent: (node: BlockTreeNode, index: Int)? {
        height == 0 ? nil : (node(at: height - 1), indexes[height - 1])
    }

    /// Goes to the next leaf, or the previous one.
    ///
    /// - Returns: Whether there is one.
    mutating func move(isReversed: Bool) -> Bool {
        while height > 0 {
            height -= 1
            let node = node(at: height)
            let index = indexes[height] + (isReversed ? -1 : 1)
            guard index >= 0, index < node.count else { continue }
            indexes[height] = index
            height += 1
            guard node.level > 1 else {
                leaf = node.leaf(at: index)
                return true
            }
            descend(from: node.node(at: index)) { isReversed ? $0.count - 1 : 0 }
            return true
        }
        return false
    }

    /// Goes to the leaf behind this one under the same node, if there is one.
    mutating func moveToNextSibling() -> Bool {
        guard let (node, index) = parent, index + 1 < node.count else { return false }
        indexes[height - 1] = index + 1
        leaf = node.leaf(at: index + 1)
        return true
    }

    /// Lets the leaf, which is not its node's first, take keys from `key` on.
    func lowerKey(to key: BlockTreeKey) {
        node(at: height - 1).setKey(key, at: indexes[height - 1])
    }

    /// Adds to what the nodes on the way know of their children.
    func add(_ totals: BlockTreeTotals) {
        for depth in 0..<height { node(at: depth).add(totals, at: indexes[depth]) }
    }

    /// Removes what comes before the leaf.
    ///
    /// - Parameter cutOff: Gets the nodes removed from others.
    mutating func removeAllBefore(cutOff: inout BlockTreeNode?) {
        for depth in 0..<height {
            let (node, index) = (node(at: depth), indexes[depth])
            if node.level > 1 { node.cutOff(first: index, to: &cutOff) }
            node.remove(0..<index)
            indexes[depth] = 0
        }
        recount(above: height - 1)
    }

    /// Counts again what the nodes above `depth` know of those on the way.
    func recount(above depth: Int) {
        for depth in stride(from: depth - 1, through: 0, by: -1) {
            node(at: depth).setTotals(node(at: depth + 1).totals(), at: indexes[depth])
        }
    }
}
