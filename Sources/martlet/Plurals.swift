/// A count with its noun: "1 shard", "2 shards".
func counted(_ count: Int, _ noun: String, plural: String? = nil) -> String {
    guard count != 1 else { return "1 \(noun)" }
    let nouns = plural ?? "\(noun)s"
    return "\(count) \(nouns)"
}
