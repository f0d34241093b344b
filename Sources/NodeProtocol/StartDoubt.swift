/// Why a starting node may have forgotten votes or acknowledgements. It is on probation until that is ruled out or repaired.
package enum StartDoubt: Equatable, Sendable {
    /// The data directory may have been rolled back to a disk snapshot, which looks like a crash. A peer can vouch for it.
    case restart
    /// The data directory is a file copy. Only catching up with the leaders ends the probation.
    case copy
}
