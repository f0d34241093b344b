extension Instant {
    /// The first later instant at which the clock shows a multiple of `milliseconds`. Periodic messages that are due at such instants
    /// share their packets.
    package func next(multipleOf milliseconds: Int) -> Instant {
        let count = self.milliseconds(since: .zero) / milliseconds + 1
        return Instant.zero.advanced(milliseconds: count * milliseconds)
    }
}
