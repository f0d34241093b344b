/// A count with its noun: "1 shard", "2 shards".
package func counted(_ count: Int, _ noun: String, plural: String? = nil) -> String {
    guard count != 1 else { return "1 \(noun)" }
    let nouns = plural ?? "\(noun)s"
    return "\(count) \(nouns)"
}

package func sizeText(_ byteCount: Int) -> String {
    "\((Double(byteCount) / 1e5).rounded() / 10) MB"
}
