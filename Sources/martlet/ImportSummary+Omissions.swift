import Admin
import Backup

extension ImportSummary {
    /// The module types under which RediSearch and valkey-search save their indexes, on some versions even if there are none.
    private static let searchModules = ["ft_index0", "Vk-Search"]
    private static let dictionaryModule = "scdtype00"

    /// What an import of the file named `name` doesn't carry over, other than keys.
    func omissions(of name: String) -> [String] {
        var texts = modules.map { module in
            if Self.searchModules.contains(module) {
                "search indexes (module \(module)) are not imported. Run FT.CREATE again for each one that FT._LIST shows on the source"
            } else if module == Self.dictionaryModule {
                "spelling dictionaries (module \(module)) are not imported, and Martlet has no FT.DICTADD"
            } else {
                "what the module \(module) has saved beside its keys is not imported"
            }
        }
        if isAOFBase {
            texts.append(
                "\(name) is the base file of an AOF, and lacks all writes since the last rewrite. Import its directory instead"
            )
        }
        if exemptCount > 0 {
            texts.append(
                "the source exempts \(counted(exemptCount, "key")) from eviction (BLESS). "
                    + "Martlet has no such flag: keep them in a database with the policy noeviction"
            )
        }
        return texts + notes
    }
}
