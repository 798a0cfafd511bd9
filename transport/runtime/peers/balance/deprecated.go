package balance

// Deprecated: Use [Attempt.MarkHealthy].
//
//go:fix inline
func (a Attempt) Works() { a.MarkHealthy() }

// Deprecated: Use [Attempt.MarkResponding].
//
//go:fix inline
func (a Attempt) Answered() { a.MarkResponding() }

// Deprecated: Use [Attempt.MarkErrorResponse].
//
//go:fix inline
func (a Attempt) Erred() { a.MarkErrorResponse() }

// Deprecated: Use [Entry.Unreachable].
//
//go:fix inline
func (e *Entry) Away() bool { return e.Unreachable() }

// Deprecated: Use [Entry.MarkHealthy].
//
//go:fix inline
func (e *Entry) Works() { e.MarkHealthy() }

// Deprecated: Use [Set.PickHealthy].
//
//go:fix inline
func (s *Set) PickWell(repeatable bool, exclude []*Entry) *Entry {
	return s.PickHealthy(repeatable, exclude)
}
