/// A count with its noun: "1 shard", "2 shards".
package func counted(_ count: Int, _ noun: String, plural: String? = nil) -> String {
    guard count != 1 else { return "1 \(noun)" }
    let nouns = plural ?? "\(noun)s"
    return "\(count) \(nouns)"
}

/// A megabyte is 2²⁰ bytes, as in the settings and the log.
package func sizeText(_ byteCount: Int) -> String {
    "\((Double(byteCount) * 10 / 1_048_576).rounded() / 10) MB"
}
