package schedule

// Deprecated: Use [Scheduler].
//
//go:fix inline
type Book = Scheduler
