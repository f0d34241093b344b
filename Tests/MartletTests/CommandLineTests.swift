import Expectations
import Testing

@testable import martlet

@Suite("The command line") struct CommandLineTests {
    @Test(
        "names a mistyped command, also with options behind it",
        arguments: [
            (
                ["sevre", "--config", "x"],
                "There is no 'martlet sevre'. Did you mean 'martlet serve'?"
            ),
            (
                ["cluster", "statsu", "--connect", "x"],
                "There is no 'martlet cluster statsu'. Did you mean 'martlet cluster status'?"
            ),
            (["local", "qwertyuiop"], "There is no 'martlet local qwertyuiop'."),
        ])
    func typo(arguments: [String], text: String) {
        expect(Martlet.unknownCommand(in: arguments), equals: text)
    }

    @Test(
        "takes what is no mistake",
        arguments: [
            [], ["--help"], ["help", "serve"], ["serve", "--node.name", "x"],
            ["cluster", "status"],
            ["cluster", "replace", "a", "b"], ["local", "kill", "1"],
        ])
    func correct(arguments: [String]) {
        expectNil(Martlet.unknownCommand(in: arguments))
    }
}
