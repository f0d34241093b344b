import Primitives

/// Turns successive views into the events that Redis Sentinel publishes for one master name.
///
/// A failover is a single metadata entry here. Its steps are published together once it has committed, in the order of the Redis Sentinel
/// that leads a failover. A client that reacts to any of them therefore finds the new master.
package struct SentinelEvents: Sendable {
    package struct Event: Equatable, Sendable {
        let channel: String
        let message: String
    }

    private typealias Instance = SentinelView.Instance

    private let name: String
    /// The last view with a live master.
    private var announced: SentinelView?
    /// Whether `+sdown` was published for that master, and not taken back.
    private var isMasterDown = false
    /// Empty between calls.
    private var events: [Event] = []

    package init(name: String) { self.name = name }

    package mutating func follow(_ view: SentinelView) -> [Event] {
        precondition(events.isEmpty, "\(events.count) events were not published")
        defer { events = [] }
        // A starting node replays earlier masters, which count as down.
        guard let master = view.master, !master.isDown else {
            if view.hasMasterFailed, let old = announced?.master { mark(old, isDown: true) }
            return events
        }
        let former = announced
        announced = view
        if let former, let old = former.master {
            if old.address == master.address, old.node == master.node {
                mark(master, isDown: false)
                compare(former.standbys, view.standbys, as: "slave", of: master)
            } else {
                let promoted = former.standbys.first { $0.node == master.node } ?? master
                failOver(from: old, to: promoted, view)
                switchMaster(from: old, to: master, view)
            }
        } else {
            switchMaster(from: master, to: master, view)
        }
        compare(former?.peers ?? [], view.peers, as: "sentinel", of: master)
        return events
    }

    private mutating func mark(_ master: Instance, isDown: Bool) {
        guard isDown != isMasterDown else { return }
        isMasterDown = isDown
        add([isDown ? "+sdown" : "-sdown"], "master \(name) \(words(master))")
    }

    private mutating func failOver(from old: Instance, to promoted: Instance, _ view: SentinelView)
    {
        let master = "master \(name) \(words(old))"
        let successor = describe(promoted, as: "slave", of: old)
        if view.standbys.contains(where: { $0.node == old.node && $0.isDown }) {
            mark(old, isDown: true)
        }
        if isMasterDown { add(["+odown"], "\(master) #quorum \(view.quorum)/\(view.quorum)") }
        add(["+new-epoch"], "\(view.epoch)")
        add(["+try-failover"], master)
        add(["+vote-for-leader"], "\(view.node.clusterName) \(view.epoch)")
        add(["+elected-leader", "+failover-state-select-slave"], master)
        add(
            [
                "+selected-slave", "+failover-state-send-slaveof-noone",
                "+failover-state-wait-promotion",
            ], successor)
        add(["-role-change"], "\(successor) new reported role is master")
        add(["+promoted-slave"], successor)
        add(["+failover-state-reconf-slaves"], master)
        for other in view.standbys where other.node != old.node && !other.isDown {
            add(
                ["+slave-reconf-sent", "+slave-reconf-inprog", "+slave-reconf-done"],
                describe(other, as: "slave", of: old))
        }
        if isMasterDown { add(["-odown"], master) }
        add(["+failover-end"], master)
        isMasterDown = false
    }

    private mutating func switchMaster(from old: Instance, to new: Instance, _ view: SentinelView) {
        add(["+switch-master"], "\(name) \(words(old)) \(words(new))")
        let standbys =
            view.standbys.filter { $0.node != old.node }
            + view.standbys.filter { $0.node == old.node }
        compare([], standbys, as: "slave", of: new)
    }

    private mutating func compare(
        _ former: [Instance], _ current: [Instance], as role: String, of master: Instance
    ) {
        guard former != current else { return }
        // Redis Sentinel never forgets an instance, so one that is removed goes down.
        for gone in former where !gone.isDown && !current.contains(where: { $0.node == gone.node })
        {
            add(["+sdown"], describe(gone, as: role, of: master))
        }
        for instance in current {
            let known = former.first { $0.node == instance.node && $0.address == instance.address }
            let text = describe(instance, as: role, of: master)
            if known == nil { add(["+" + role], text) }
            if instance.isDown != (known?.isDown ?? false) {
                add([instance.isDown ? "+sdown" : "-sdown"], text)
            }
        }
    }

    private mutating func add(_ channels: [String], _ message: String) {
        events += channels.map { Event(channel: $0, message: message) }
    }

    private func describe(_ instance: Instance, as role: String, of master: Instance) -> String {
        let id = role == "sentinel" ? instance.node.clusterName : instance.address.description
        return "\(role) \(id) \(words(instance)) @ \(name) \(words(master))"
    }

    private func words(_ instance: Instance) -> String {
        "\(instance.address.host) \(instance.address.port)"
    }
}
