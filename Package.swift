// swift-tools-version: 6.2
import PackageDescription

/// What every Swift target of ours is built with.
let base: [SwiftSetting] = [
    .strictMemorySafety(),
    .enableExperimentalFeature("Lifetimes"),
    .treatAllWarnings(as: .error),
    // Debug builds check that nothing is changed while it is being read; in release that takes a sixth of the time
    // of a `SET`.
    .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)),
    .unsafeFlags(["-enable-testing"], .when(configuration: .release)),
    // This pass prepares debug information for async functions, and takes over 20 minutes for `LoopCore.executeRequests`.
    .unsafeFlags(
        ["-Xllvm", "-sil-disable-pass=MovedAsyncVarDebugInfoPropagator"],
        .when(configuration: .debug)),
    // Backtraces and profiles need the lines only. Given to the driver, SwiftPM's own `-g` would overrule it.
    .unsafeFlags(["-Xfrontend", "-gline-tables-only"], .when(configuration: .release)),
]

/// For targets on the request path (docs/internals/optimizations.md).
let common =
    base + [
        // Inlines small functions across modules.
        .unsafeFlags(
            ["-cross-module-optimization", "-Xllvm", "-cmo-function-size-limit=200"],
            .when(configuration: .release)),
        // LLVM gets a target as a whole, not file by file, and so inlines what Swift's own optimizer has left.
        .unsafeFlags(
            ["-Xfrontend", "-enable-single-module-llvm-emission"], .when(configuration: .release)),
        // Lets the linker pack the hot functions.
        .unsafeFlags(["-Xfrontend", "-function-sections"], .when(configuration: .release)),
    ]

let internalImports = SwiftSetting.enableUpcomingFeature("InternalImportsByDefault")
let strict = common + [internalImports]
/// For targets that no request passes through. Their code generation can use all cores.
let cold = base + [internalImports]
/// For the command line, the settings and most tests.
let unoptimized =
    cold + [
        // A separate job for the module would parse the target and expand its macros a second time.
        .unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"], .when(configuration: .release))
    ]

/// A target of the pure core (docs/internals/architecture.md): no I/O, clock, thread or global randomness.
func core(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: strict)
}

/// A target of the core whose small functions other targets call for each request. The compiler inlines none there that
/// uses what isn't imported publicly (docs/decisions/0016).
func inlinedCore(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: common)
}

/// A target of unit tests, which run in release (docs/decisions/0022).
///
/// `computesMuch` says that the tests themselves are optimized. That takes more than twice the time to build, and is
/// worth it where they compute much beside what they test.
func tests(
    _ name: String, _ dependencies: [Target.Dependency], exclude: [String] = [],
    computesMuch: Bool = false
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies + ["Expectations"], exclude: exclude,
        swiftSettings: computesMuch ? strict : unoptimized)
}

let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let heap: Target.Dependency = .product(name: "HeapModule", package: "swift-collections")
let containers: Target.Dependency = .product(
    name: "BasicContainers", package: "swift-collections")
let argumentParser: Target.Dependency = .product(
    name: "ArgumentParser", package: "swift-argument-parser")

/// Debian's Lua 5.1 is linked in. Calls of these functions go through `Sources/CLua`, which counts their work.
let wrapped = [
    "luaD_precall", "luaD_poscall", "luaD_call", "luaD_throw", "lua_resume", "luaF_findupval",
    "luaU_undump", "luaX_next", "luaK_concat", "luaK_patchtohere", "luaK_infix", "luaO_str2d",
    "strcoll", "pow", "__sprintf_chk", "luaH_new", "luaH_resizearray", "luaH_get", "luaH_getnum",
    "luaH_getstr", "luaH_set", "luaH_setnum", "luaH_setstr", "luaH_next", "luaH_getn",
    "luaC_step",
]
let lua: [LinkerSetting] =
    [.unsafeFlags(wrapped.flatMap { ["-Xlinker", "--wrap=\($0)"] })]
    + [":liblua5.1-bitop.a", ":liblua5.1.a", "crypto", "m"].map { .linkedLibrary($0) }

/// Puts the functions of a lone request next to each other. Tests/System/test_lone_write.py writes their list.
let packedHotCode = LinkerSetting.unsafeFlags(
    [
        "-use-ld=gold", "-Xlinker",
        "--section-ordering-file=\(Context.packageDirectory)/Sources/hot-code.txt",
    ], .when(configuration: .release))

let package = Package(
    name: "martlet",
    products: [
        // For the fuzzer, a package of its own in Tests/Fuzzing.
        .library(name: "FuzzTargets", targets: ["FuzzTargets"])
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/LebJe/TOMLKit", exact: "0.6.0"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", exact: "0.2.0"),
    ],
    targets: [
        .systemLibrary(
            name: "CLibuv", pkgConfig: "libuv", providers: [.apt(["libuv1-dev"])]),
        .systemLibrary(
            name: "CCrypto", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(
            name: "CXXHash", pkgConfig: "libxxhash", providers: [.apt(["libxxhash-dev"])]),
        .systemLibrary(name: "CTestkitEntry"),
        .target(name: "CPrimitives"),
        .target(name: "CCrashMarker"),
        .plugin(name: "CommitStamp", capability: .buildTool()),
        .target(name: "CCommit", plugins: ["CommitStamp"]),
        // A Swift module is recompiled when a direct dependency changes. This one shields it from each new commit.
        .target(name: "CVersion", dependencies: ["CCommit"]),
        .target(name: "CLua", linkerSettings: lua),
        core("Primitives", ["CPrimitives"]),
        inlinedCore("RESP", ["Primitives"]),
        core("HTTP", []),
        core("JSON", ["Primitives"]),
        core("Search", ["Primitives", "JSON"]),
        inlinedCore(
            "Keyspace",
            ["Primitives", "RESP", "JSON", "Search", "CPrimitives", "CXXHash", containers]),
        core("Lua", ["Primitives", "RESP", "CLua"]),
        inlinedCore(
            "Commands", ["Primitives", "RESP", "JSON", "Search", "Keyspace", "Lua", "CCrypto"]),
        inlinedCore("RDB", ["Primitives", "RESP", "JSON", "Keyspace", "Commands"]),
        // Only programs and tests depend on it, so that an edit of a command rebuilds little (see `CommandCatalog`).
        core(
            "DataCommands", ["Primitives", "RESP", "JSON", "Search", "Keyspace", "Commands", "RDB"]),
        inlinedCore("Consensus", ["Primitives", deque]),
        core("Gossip", ["Primitives"]),
        core("Topology", ["Primitives"]),
        core("Journal", ["Primitives", deque]),
        inlinedCore("Telemetry", ["Primitives", "RESP", "Keyspace", "Consensus"]),
        inlinedCore(
            "NodeProtocol",
            [
                "Primitives", "Keyspace", "Commands", "Consensus", "Gossip", "Topology", "Journal",
                "Telemetry",
            ]),
        .target(
            name: "ControlPlane",
            dependencies: [
                "Primitives", "RESP", "Keyspace", "Commands", "Consensus", "Gossip", "Topology",
                "Telemetry", "NodeProtocol", "Journal",
            ], swiftSettings: cold),
        inlinedCore(
            "ShardState",
            [
                "Primitives", "Commands", "Journal", "Keyspace", "Lua", "NodeProtocol",
                "RESP", "Search", "Telemetry", "Topology", deque, containers,
            ]),
        inlinedCore(
            "Sessions",
            [
                "Primitives", "Commands", "Consensus", "Gossip", "Journal", "Keyspace",
                "NodeProtocol", "RESP", "ShardState", "Telemetry", "Topology", deque, heap,
                containers,
            ]),
        inlinedCore(
            "CatchUp",
            [
                "Primitives", "Consensus", "Journal", "Keyspace", "NodeProtocol", "Sessions",
                "ShardState", deque,
            ]),
        inlinedCore(
            "Replication",
            [
                "Primitives", "CatchUp", "Commands", "Consensus", "Journal", "Keyspace",
                "NodeProtocol", "RESP", "Sessions", "ShardState", "Telemetry", "Topology",
                deque, heap,
            ]),
        inlinedCore(
            "Forwarding",
            [
                "Primitives", "Commands", "Keyspace", "NodeProtocol", "RESP",
                "Sessions", "ShardState",
            ]),
        inlinedCore(
            "PubSub",
            [
                "Primitives", "Commands", "Keyspace", "NodeProtocol", "RESP", "Sessions",
                "ShardState", "Telemetry", "Topology", deque,
            ]),
        inlinedCore(
            "ScatterGather",
            [
                "Primitives", "Commands", "Keyspace", "NodeProtocol", "RESP", "Sessions",
                "ShardState", "Telemetry", deque,
            ]),
        core(
            "Node",
            [
                "Primitives", "RESP", "Keyspace", "Commands", "Consensus", "Topology",
                "Journal", "Lua", "Telemetry", "NodeProtocol", "Forwarding", "PubSub",
                "Replication", "ScatterGather", "Sessions", "ShardState", deque,
            ]),
        .target(
            name: "Workloads", dependencies: ["Primitives", "RESP", "Commands", "NodeProtocol"],
            swiftSettings: cold),
        .target(
            name: "Simulation",
            dependencies: [
                "Primitives", "Consensus", "Gossip", "Topology",
                "Journal", "Node", "ControlPlane", "NodeProtocol", "Telemetry", "Sessions",
                "Replication", "Workloads", heap,
            ], swiftSettings: cold),
        .target(
            name: "EventLoop",
            dependencies: ["Primitives", "CLibuv", "CCrashMarker", "CCrypto", deque],
            swiftSettings: strict),
        .target(
            name: "Runtime",
            dependencies: [
                "Primitives", "RESP", "Consensus", "Gossip", "Topology", "Journal", "Node",
                "EventLoop", "CCrypto", "ControlPlane", "NodeProtocol", "Telemetry", "Sessions",
                "Replication", "ShardState", "Commands", deque,
            ],
            swiftSettings: strict),
        .target(
            name: "Client", dependencies: ["Primitives", "RESP", "EventLoop", deque],
            swiftSettings: strict),
        .target(
            name: "Bench",
            dependencies: [
                "Primitives", "RESP", "EventLoop", "Client",
                .product(name: "Histogram", package: "hdrhistogram-swift"),
            ],
            swiftSettings: strict),
        .target(
            name: "Backup",
            dependencies: [
                "Primitives", "RESP", "Keyspace", "Commands", "EventLoop", "Client",
                "Journal", "Topology", "Replication", "ShardState", "RDB", "Consensus",
            ],
            swiftSettings: strict),
        .target(
            name: "Settings",
            dependencies: ["Primitives", .product(name: "TOMLKit", package: "TOMLKit")],
            swiftSettings: unoptimized),
        .target(
            name: "Admin",
            dependencies: [
                "Primitives", "HTTP", "Settings", "EventLoop", "ControlPlane", "Telemetry",
                "Topology",
            ], swiftSettings: cold),
        .target(
            name: "CommandLineSupport",
            dependencies: ["Admin", "CVersion", "EventLoop", argumentParser],
            swiftSettings: unoptimized),
        .executableTarget(
            name: "martlet",
            dependencies: [
                "Primitives", "HTTP", "Settings", "EventLoop", "Runtime", "Topology", "Client",
                "Bench", "Backup", "Commands", "DataCommands", "RDB", "RESP", "Admin",
                "ControlPlane", "NodeProtocol", "Telemetry", "Sessions", "CommandLineSupport",
                "Keyspace", "CTestkitEntry", argumentParser,
                .product(name: "Logging", package: "swift-log"),
            ],
            swiftSettings: unoptimized, linkerSettings: [packedHotCode]),
        .executableTarget(
            name: "martlet-testkit",
            dependencies: [
                "Primitives", "Settings", "EventLoop", "Client", "Simulation", "Workloads",
                "DataCommands", "CommandLineSupport", argumentParser,
            ],
            swiftSettings: unoptimized),
        .target(
            name: "FuzzTargets",
            dependencies: [
                "Primitives", "RESP", "HTTP", "Keyspace", "Commands", "Consensus", "Gossip",
                "Topology", "Journal", "Node", "Runtime", "Client", "Lua", "EventLoop", "CCrypto",
                "ControlPlane", "NodeProtocol", "Replication", "Sessions", "ShardState", "JSON",
                "Search", "DataCommands", "RDB",
            ],
            path: "Tests/FuzzTargets", swiftSettings: strict),
        .target(name: "Expectations", path: "Tests/Expectations", swiftSettings: unoptimized),
        tests("ExpectationsTests", []),
        tests("FuzzTests", ["FuzzTargets", "Primitives"], exclude: ["Corpus"]),
        tests("PrimitivesTests", ["Primitives", "CPrimitives"]),
        tests("RESPTests", ["RESP", "Primitives"], exclude: ["Scripts"]),
        tests("JSONTests", ["JSON", "Primitives"]),
        tests("SearchTests", ["Search", "JSON", "Primitives"]),
        tests("LuaTests", ["Lua", "RESP"], exclude: ["Scripts"]),
        tests("KeyspaceTests", ["Keyspace", "RESP", "Primitives"], computesMuch: true),
        tests(
            "CommandsTests",
            [
                "Commands", "DataCommands", "RDB", "Keyspace", "RESP", "Primitives", "Search",
                "Workloads",
            ],
            exclude: ["Golden", "Reference"]),
        tests(
            "ConsensusTests", ["Consensus", "Primitives"], exclude: ["Scripts"],
            computesMuch: true),
        tests("GossipTests", ["Gossip", "Primitives"], exclude: ["Scripts"]),
        tests("TopologyTests", ["Topology", "Primitives"]),
        tests("JournalTests", ["Journal", "Primitives"], computesMuch: true),
        tests(
            "NodeTests",
            [
                "Node", "Commands", "Keyspace", "RESP", "Consensus", "Gossip", "Journal",
                "Topology", "Primitives", "ControlPlane", "NodeProtocol", "Telemetry", "CatchUp",
                "Forwarding", "Replication", "ScatterGather", "Sessions", "ShardState",
                "DataCommands",
            ]),
        tests("EventLoopTests", ["EventLoop", "Primitives"]),
        tests(
            "RuntimeTests",
            [
                "Runtime", "Node", "Journal", "EventLoop", "Primitives", "ControlPlane",
                "NodeProtocol", "Topology", "DataCommands",
            ]),
        tests("ClientTests", ["Client", "EventLoop", "RESP", "Primitives"]),
        tests("BenchTests", ["Bench", "Client", "EventLoop", "RESP", "Primitives"]),
        tests(
            "BackupTests", ["Backup", "DataCommands", "Journal", "Keyspace", "Primitives", "RESP"]),
        tests("SettingsTests", ["Settings", "Primitives"]),
        tests(
            "MartletTests",
            [
                "martlet", "HTTP", "Settings", "Runtime", "EventLoop", "Primitives", "Admin",
                "ControlPlane", "Node", "NodeProtocol", "Telemetry", "CommandLineSupport",
                .product(name: "Logging", package: "swift-log"),
            ]),
        tests("TestkitTests", ["martlet-testkit", "Simulation", "Primitives", "Workloads"]),
        tests(
            "SimulationTests", ["Simulation", "DataCommands", "Primitives", "Workloads"],
            exclude: ["Corpus"]),
    ],
    swiftLanguageModes: [.v6]
)

// tools/dev-build sets DEV_BUILD to optimize the debug configuration. That configuration compiles file by file, so an
// edit of a function body recompiles one file and no other target.
if Context.environment["DEV_BUILD"] == "1" {
    let optimized = ["-O", "-enforce-exclusivity=unchecked", "-Xfrontend", "-gline-tables-only"]
    // Everything calls the small functions of Primitives and RESP, and they rarely change.
    let inlined = ["-whole-module-optimization", "-num-threads", "2", "-cross-module-optimization"]
    for target in package.targets where target.type == .regular && target.name != "Settings" {
        let flags = optimized + (["Primitives", "RESP"].contains(target.name) ? inlined : [])
        if target.swiftSettings == nil {
            target.cSettings = [.unsafeFlags(["-O2"], .when(configuration: .debug))]
        } else {
            target.swiftSettings?.append(.unsafeFlags(flags, .when(configuration: .debug)))
        }
    }
}

// `swift test` builds every target, whatever its filter. TEST_TARGET=GossipTests reduces the package to one test target
// and its dependencies (CONTRIBUTING.md).
if let selected = Context.environment["TEST_TARGET"], !selected.isEmpty {
    let names = package.targets.filter(\.isTest).map(\.name)
    guard names.contains(selected) else {
        fatalError("TEST_TARGET must be one of \(names.joined(separator: ", "))")
    }
    var needed: Set<String> = []
    var pending = [selected]
    while let name = pending.popLast() {
        guard needed.insert(name).inserted else { continue }
        let dependencies = package.targets.first { $0.name == name }?.dependencies ?? []
        for case .byNameItem(let dependency, _) in dependencies {
            pending.append(dependency)
        }
    }
    if needed.contains("CCommit") { needed.insert("CommitStamp") }
    package.targets.removeAll { !needed.contains($0.name) }
    package.products = []
}
