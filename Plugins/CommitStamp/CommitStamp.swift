import Foundation
import PackagePlugin

/// Writes the current commit to a header when SwiftPM plans a build. The manifest can't supply it, because SwiftPM caches manifests.
@main
struct CommitStamp: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) -> [Command] {
        let root = context.package.directoryURL.path
        // SwiftPM doesn't pass a plugin's output to the C compiler, so the header has a fixed path.
        return [
            .prebuildCommand(
                displayName: "Recording the commit", executable: URL(filePath: "/bin/sh"),
                arguments: ["\(root)/tools/commit-id", "\(root)/.build/commit_id.h"],
                environment: ["PATH": "/usr/local/bin:/usr/bin:/bin"],
                outputFilesDirectory: context.pluginWorkDirectoryURL)
        ]
    }
}
