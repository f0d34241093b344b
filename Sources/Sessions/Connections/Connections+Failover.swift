import ShardState

extension Connections {
    /// Closes a client of the plain listener that would get an error of a failover, if the operator has asked for that.
    package mutating func closeIfFailover(_ error: String, _ index: SessionIndex) {
        guard closesOnFailover, self[index].hasSocket, self[index].isStandaloneClient,
            failoverCodes.contains(where: { error.hasPrefix($0) })
        else { return }
        doom(index)
    }
}

private let failoverCodes = ["UNCERTAIN", "TRYAGAIN", "CLUSTERDOWN", "LOADING"]
