import Testing

@testable import Node

@Suite struct RequestAdmissionTests {
    @Test func obstaclesAreReportedInOrder() {
        var admission = RequestAdmission(
            hasSocket: true, isAuthenticated: false, isInTransaction: true, isServing: false,
            needsScreening: true, clusterLevel: 2)
        #expect(admission.verdict(level: 3) == .unauthenticated)
        #expect(admission.verdict(level: 3, needsAuthentication: false) == .notServing)
        admission.isAuthenticated = true
        #expect(admission.verdict(level: 3) == .notServing)
        #expect(admission.verdict(level: 3, runsWhileLoading: true) == .awaitsLevel)
        admission.isServing = true
        #expect(admission.verdict(level: 3) == .awaitsLevel)
        admission.clusterLevel = 3
        #expect(admission.verdict(level: 3) == .needsScreening)
        admission.needsScreening = false
        #expect(admission.verdict(level: 3) == .inTransaction)
        admission.isInTransaction = false
        #expect(admission.verdict(level: 3) == .admitted)
    }

    @Test func forwardedRequestsRunWhileTheNodeRefusesItsOwnClients() {
        let admission = RequestAdmission(
            hasSocket: false, isAuthenticated: true, isInTransaction: false, isServing: false,
            needsScreening: false, clusterLevel: 1)
        #expect(admission.verdict(level: 1) == .admitted)
    }
}
