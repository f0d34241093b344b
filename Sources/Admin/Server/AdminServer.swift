package import EventLoop
package import Primitives

/// The `admin` listener: the console, and what ``AdminRoutes`` has; or the `metrics` listener, with less.
///
/// It has a thread of its own, so that it answers when the node's loops don't.
package final class AdminServer: Sendable {
    /// Where it listens.
    package let address: Address
    private let loop: LoopHandle
    private let thread: WorkerThread

    private typealias Opened = Handover<(Address, LoopHandle)>

    /// Opens the listener.
    ///
    /// - Parameters:
    ///   - address: A numeric one; with port 0 the system chooses.
    ///   - names: By which the node is known.
    ///   - source: Returns the source that answers a request.
    ///   - purpose: Which of the two listeners it is.
    ///   - tasks: What asks the node; `nil`: Swift's usual threads.
    ///   - credentials: Those of the moment, for TLS.
    ///   - log: Told of refused requests, at most a few times a minute.
    /// - Throws: `SystemError` when it can't listen there.
    package init(
        address: Address, names: ListenerNames, source: @escaping @Sendable () -> any StatusSource,
        purpose: AdminRoutes.Purpose = .admin, on tasks: TaskThread? = nil,
        credentials: @escaping @Sendable () -> NodeCredentials = { NodeCredentials() },
        log: @escaping @Sendable (String) -> Void
    ) throws {
        let routes = AdminRoutes(source: source, names: names, purpose: purpose)
        let opened = Opened()
        thread = try WorkerThread(name: purpose.rawValue) {
            Self.serve(address, routes, tasks, credentials, log, opened)
        }
        do {
            (self.address, loop) = try opened.wait()
        } catch {
            thread.join()
            throw error
        }
    }

    /// Closes the listener and its connections. Call it once.
    package func stop() {
        loop.post { $0.stop() }
        thread.join()
    }

    private static func serve(
        _ address: Address, _ routes: AdminRoutes, _ tasks: TaskThread?,
        _ credentials: @escaping @Sendable () -> NodeCredentials,
        _ log: @escaping @Sendable (String) -> Void, _ opened: Opened
    ) {
        do {
            let loop = try Loop()
            let connections = AdminConnections(
                loop: loop, routes: routes, tasks: tasks, credentials: credentials, log: log)
            defer { withExtendedLifetime(connections) { loop.close() } }
            opened.end(with: .success((try connections.listen(on: address), loop.handle)))
            loop.run()
        } catch {
            opened.end(with: .failure(error))
        }
    }
}
