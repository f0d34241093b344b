import Commands
import JSON
import Keyspace
import Primitives
import RESP
import Search

/// The commands that create, change and remove indexes and aliases.
extension SearchCommands {
    static let create: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let slot = try context.slotOfIndexes()
        try context.willDo(
            commonWork: workOfDefinition(request) + IndexChanges.workOfCatalog(keyspace))
        let definition = try IndexChanges.definition(
            of: request, featureVersion: context.featureVersion)
        guard keyspace.catalogEntry(named: definition.name) == nil else { throw .indexExists }
        guard
            keyspace.indexedPrefixCount + definition.prefixes.count <= SearchLimits.totalPrefixCount
        else {
            throw CommandError(
                "ERR the indexes of a database may have \(SearchLimits.totalPrefixCount) prefixes in all"
            )
        }
        try addIndex(definition, to: &keyspace, in: slot, seed: context.seed)
        reply.ok()
    }

    static let weighCreate: WeighBody = { keyspace, request, context in
        guard keyspace.catalogEntry(named: request.copy(1)) == nil,
            let definition = try? IndexChanges.definition(
                of: request, featureVersion: context.featureVersion)
        else { return 0 }
        return keyspace.estimatedByteCount(of: definition, seed: context.seed)
            + keyspace.unbuiltIndexByteCount
    }

    static let alter: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let index = try context.index(of: request, in: keyspace, else: .unknownIndex)
        try context.willDo(
            commonWork: workOfDefinition(request) + 1024 * index.definition.words.count
                + IndexChanges.workOfCatalog(keyspace))
        let definition = try altered(index, by: request, featureVersion: context.featureVersion)
        keyspace.removeCatalogEntry(named: definition.name)
        try addIndex(definition, to: &keyspace, in: try context.slotOfIndexes(), seed: context.seed)
        reply.ok()
    }

    static let weighAlter: WeighBody = { keyspace, request, context in
        guard let index = keyspace.searchIndex(named: request.copy(1)),
            let definition = try? altered(
                index, by: request, featureVersion: context.featureVersion)
        else { return 0 }
        let replaced =
            index.isBuilt ? index.byteCount : max(index.byteCount, index.estimatedByteCount)
        let estimate = keyspace.estimatedByteCount(of: definition, seed: context.seed)
        return max(0, estimate + keyspace.unbuiltIndexByteCount - replaced)
    }

    static let dropindex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let name = try context.index(of: request, in: keyspace, else: .unknownIndexToDrop)
            .definition.name
        for key in try IndexChanges.keysToDelete(by: request, in: keyspace, &context) {
            var place = keyspace.locate(key.span, now: context.now)
            keyspace.remove(&place)
        }
        for case .alias(let alias, name) in keyspace.catalogEntries {
            keyspace.removeCatalogEntry(named: alias)
        }
        keyspace.removeCatalogEntry(named: name)
        reply.ok()
    }

    static let list: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        var names: [[UInt8]] = []
        for case .index(let definition) in keyspace.catalogEntries { names.append(definition.name) }
        context.report.add(commonWork: names.count * ExecutionContext.workOfReplyItem)
        reply.set(names.count)
        for name in names { reply.bulk(name) }
    }

    // MARK: Aliases

    static let aliasadd: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard keyspace.catalogEntry(named: request.copy(1)) == nil else { throw aliasExists }
        try aliasupdate(&keyspace, request, &context, &reply)
    }

    static let aliasupdate: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let (slot, alias) = (try context.slotOfIndexes(), request.copy(1))
        guard case .index(let definition)? = keyspace.catalogEntry(named: request.copy(2)) else {
            throw notAnIndex
        }
        if case .index? = keyspace.catalogEntry(named: alias) { throw aliasExists }
        guard alias.count <= SearchLimits.definitionByteCount else {
            throw CommandError("ERR the alias is too long")
        }
        keyspace.removeCatalogEntry(named: alias)
        try add(.alias(name: alias, index: definition.name), to: &keyspace, in: slot)
        reply.ok()
    }

    static let aliasdel: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard case .alias? = keyspace.catalogEntry(named: request.copy(1)) else {
            throw CommandError("Alias does not exist")
        }
        keyspace.removeCatalogEntry(named: request.copy(1))
        reply.ok()
    }

    static let aliaslist: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let name = try context.index(of: request, in: keyspace, else: .unknownIndex).definition.name
        guard name == request.copy(1) else { throw notAnIndex }
        var aliases: [[UInt8]] = []
        for case .alias(let alias, name) in keyspace.catalogEntries { aliases.append(alias) }
        context.report.add(commonWork: keyspace.catalogCount * ExecutionContext.workOfReplyItem)
        reply.set(aliases.count)
        for alias in aliases { reply.bulk(alias) }
    }

    private static let aliasExists = CommandError("Alias already exists")
    private static let notAnIndex = CommandError("Unknown index name (or name is an alias itself)")

    // MARK: Helpers

    private static func altered(
        _ index: SearchIndex, by request: borrowing Request, featureVersion: UInt16
    )
        throws(CommandError)
        -> IndexDefinition
    {
        try IndexChanges.checkSize(of: request)
        do {
            return try index.definition.altered(
                by: Array(request.words[2...]), featureVersion: featureVersion)
        } catch {
            throw CommandError(error)
        }
    }

    private static func workOfDefinition(_ request: borrowing Request) -> Int {
        min(request.bytes.count, SearchLimits.definitionByteCount) * JSONPath.workPerByte
    }

    /// Notes the index's expected size, so that admission can count it before it is built.
    private static func addIndex(
        _ definition: IndexDefinition, to keyspace: inout Keyspace, in slot: SlotID, seed: UInt64
    )
        throws(CommandError)
    {
        try add(.index(definition), to: &keyspace, in: slot)
        keyspace.searchIndex(named: definition.name)?.estimatedByteCount =
            keyspace.estimatedByteCount(of: definition, seed: seed)
    }

    /// It can't fail for a name that has just been removed.
    private static func add(_ entry: CatalogEntry, to keyspace: inout Keyspace, in slot: SlotID)
        throws(CommandError)
    {
        guard keyspace.catalogCount < SearchLimits.nameCount else {
            throw CommandError(
                "ERR a database may have \(SearchLimits.nameCount) indexes and aliases")
        }
        guard keyspace.addCatalogEntry(entry, in: slot) else {
            throw CommandError(
                "ERR the name has the same hash as another index's; choose a different one")
        }
    }
}
