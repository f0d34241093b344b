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
        guard machine.featureVersion >= FeatureVersion.wholeScriptRefusals else { return nil }
        var frame = RequestFrame()
        for position in TransactionRequest.queued(in: request) ?? 0..<0 {
            let word = request[position]
            switch TransactionRequest.Queued(word) {
            case .command?, .condition?: break
            case .once?, .reply?, .denied?, nil: continue
            }
            let bytes = word.extracting(1..<word.count)
            if let row = parseKept(bytes, into: &frame),
                declaresNeedOfMemory(row, Request(bytes: bytes, frame: frame), on: machine)
            {
                return .discardedTransaction(because: .outOfMemory)
            }
        }
        return nil
    }
}

extension CommandError {
    package static func discardedTransaction(because cause: CommandError) -> CommandError {
        CommandError("EXECABORT Transaction discarded because of: \(cause.text)")
    }
}
