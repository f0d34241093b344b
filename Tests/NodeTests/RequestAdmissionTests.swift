import Expectations
import Testing

@testable import Node

@Suite struct RequestAdmissionTests {
    @Test func obstaclesAreReportedInOrder() {
        var admission = RequestAdmission(
            hasSocket: true, isAuthenticated: false, isInTransaction: true, isServing: false,
            needsScreening: true, clusterFeatureVersion: 2)
        expect(admission.verdict(featureVersion: 3), equals: .unauthenticated)
        expect(
            admission.verdict(featureVersion: 3, needsAuthentication: false), equals: .notServing)
        admission.isAuthenticated = true
        expect(admission.verdict(featureVersion: 3), equals: .notServing)
        expect(
            admission.verdict(featureVersion: 3, runsWhileLoading: true),
            equals: .awaitsFeatureVersion)
        admission.isServing = true
        expect(admission.verdict(featureVersion: 3), equals: .awaitsFeatureVersion)
        admission.clusterFeatureVersion = 3
        expect(admission.verdict(featureVersion: 3), equals: .needsScreening)
        admission.needsScreening = false
        expect(admission.verdict(featureVersion: 3), equals: .inTransaction)
        admission.isInTransaction = false
        expect(admission.verdict(featureVersion: 3), equals: .admitted)
    }

    @Test func forwardedRequestsRunWhileTheNodeRefusesItsOwnClients() {
        let admission = RequestAdmission(
            hasSocket: false, isAuthenticated: true, isInTransaction: false, isServing: false,
            needsScreening: false, clusterFeatureVersion: 1)
        expect(admission.verdict(featureVersion: 1), equals: .admitted)
    }
}
