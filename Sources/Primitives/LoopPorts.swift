/// The cluster ports of a node's loops: behind `port`, and `step` apart (docs/decisions/0058). They may be beyond 65535.
///
/// There are none with one loop, or without a step.
package func portsOfLoops(behind port: Int, step: Int, loopCount: Int) -> [Int] {
    step > 0 && loopCount > 1 ? (1...loopCount).map { port + $0 * step } : []
}
