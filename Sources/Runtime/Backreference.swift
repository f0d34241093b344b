/// Lets callbacks reach an object that they may outlive, like `weak`.
///
/// A weak reference gives its target a side table, which sends every later retain and release through a slow path. Links are retained for each frame.
///
/// Invariant: the target calls ``clear()`` in its `deinit`. Both are confined to one loop.
final class Backreference<Target: AnyObject> {
    private(set) unowned var target: Target?

    func point(to target: Target) {
        precondition(self.target == nil, "a backreference has one target")
        self.target = target
    }

    func clear() { target = nil }
}
