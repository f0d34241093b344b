import Commands
import Primitives
import RESP

/// Functions, and scripts with a shebang, declare whether they need memory.
extension CommandExecutor {
    func declaresNeedOfMemory(_ row: Int, _ request: borrowing Request, on machine: ReplicatedState)
        -> Bool
    {
        guard case .run(let form)? = table.rows[row].script,
            table.rows[row].acceptsCount(request.count),
            ScriptCall.mayOnlyRead(form, request)
        else { return false }
        return (try? ScriptCall(form, request, in: &machine.scripts))?.declaresNeedOfMemory == true
    }

    /// Why a transaction can't begin while memory is full: such a script would fail after the commands before it had run.
    @inline(never)
    package func refusal(ofDeclaredScriptIn request: borrowing Request, on machine: ReplicatedState)
        -> CommandError?
    {
        guard machine.featureVersion >= FeatureVersion.wholeScriptRefusals,
            containsQueued(in: request, where: { declaresNeedOfMemory($0, $1, on: machine) })
        else { return nil }
        return .discardedTransaction(because: .outOfMemory)
    }
}
