// Package wake has the small tools with which holon's goroutines wait for each other and pace their work.
//
//   - [Signal] wakes any number of goroutines, and [Notify] wakes the one that owns a channel.
//   - [Sleep] and [Every] wait for time to pass, until a context ends.
//   - [NextTick] and [Together] let the loops of several modules do their periodic work at once.
//   - [Backoff] and [Jitter] compute the delay before a retry.
//   - [InFlight] counts running work, so that a shutdown can refuse new work and wait for the rest.
//   - [LogThrottle] keeps a repeated failure from flooding the log.
package wake
