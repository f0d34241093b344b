import Commands

/// The names and aliases of the parameters that take effect cluster-wide through `CONFIG SET`.
func runtimeParameterNames() -> [String] {
    let effective = ParameterTable.all.filter { $0.effect == .works }
    return effective.map { $0.name } + effective.compactMap { $0.alias }
}
